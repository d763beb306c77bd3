# SPDX-License-Identifier: Apache-2.0
"""Tests that a compaction that needs several backend commits triggers them itself, however long the batch interval
is.
"""
import threading
import time

import pytest

VALUES, VALUE = 100, 1 << 20  # three times LIMIT_COMMIT_LEAVES_BYTES


@pytest.mark.nightly
def test_large_values_with_concurrent_readers(t):
    s = t.server(args=['--backend-batch-interval', '1h']).start()
    for _ in range(VALUES):
        s.ctl('put', 'k', input='x' * VALUE)
    done = threading.Event()

    def read():
        while not done.is_set():
            s.get('/health')
            time.sleep(0.005)
    reader = threading.Thread(target=read)
    reader.start()
    try:
        s.ctl('compact', str(VALUES), '--physical')
    finally:
        done.set()
        reader.join()


def test_a_waiting_client_lifts_the_rate_limit_of_the_hash(t):
    """At 1 MiB/s the scan would take 30 s, and the command would time out."""
    s = t.server(args=['--background-io-mb', '1']).start()
    for i in range(30):
        s.ctl('put', f'k{i}', input='v' * (1 << 20))
    s.ctl('compact', '31', '--physical')
