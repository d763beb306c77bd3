# SPDX-License-Identifier: Apache-2.0
"""Tests the settings of docs/how-to/two-servers.md with a distant third member. Run it with -s to see the latencies."""
import contextlib
import re
import statistics
import time

import pytest

import history
from cairn_test import ROOT, until
from gray_failures import Lab


def write(lab, server, state):
    clients = history.Clients(lab.cluster, ['stream', f'{state}/', 50], 10000, [server])
    time.sleep(5)
    ops = clients.stop()
    assert ops and all(o.outcome == 'ok' for o in ops)
    print(f'{state}: median write latency {1000 * statistics.median(o.ret - o.call for o in ops):.1f} ms')
    return {o.key for o in ops}


@pytest.mark.nightly
def test_one_server_is_lost(t):
    with contextlib.ExitStack() as stack:
        lab = Lab(t, stack)
        small = lab.leader
        limit, priority = re.findall(r'(CAIRN_\w+)=(\w+)', (ROOT / 'docs/how-to/two-servers.md').read_text())
        for server in {*lab.cluster.members} - {small}:
            server.env |= [limit]
            lab.restart(server)
        small.env |= [limit, priority]
        lab.delay(small, 0.05)
        lab.restart(small)
        first = until('a server leads', lambda: (m := lab.cluster.leader()) is not small and m)
        [second] = {*lab.cluster.members} - {small, first}
        keys = write(lab, first, 'both')
        first.kill()
        until('the other server leads', lambda: lab.cluster.leader() is second)
        keys |= write(lab, second, 'one')
        assert keys <= set(lab.run('get', '', '--prefix', '--keys-only', through=small)[0].split())
