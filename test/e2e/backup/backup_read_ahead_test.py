# SPDX-License-Identifier: Apache-2.0
"""Tests that readers of the change log keep a bounded number of requests in flight, and judge the responses in order."""
import time

import pytest

from backups import run_backup
from cairn_test import until
from long_log import long_log
from tiny_s3 import KEYS


def requested(s3):
    """Returns the names of the requested segments."""
    return [path.removeprefix('/backups/') for _, path, _ in list(s3.requests) if '/log/' in path and '?' not in path]


def hold(s3, name, count):
    """Delays the first response for `name` until `count` segments are requested. The returned list gets their final number."""
    seen = []

    def delay(handler, body):
        if handler.path.endswith(name) and not seen:
            until('the window is full', lambda: len(requested(s3)) >= count)
            time.sleep(0.3)  # a request too many would arrive now
            seen.append(len(requested(s3)))
    s3.reject = delay
    return seen


@pytest.mark.parametrize('command', [['get', 'out.db'], ['check'], ['log', 'k/000003']], ids=lambda c: c[0])
def test_32_requests_are_in_flight(t, command):
    s3, names = long_log(t, 101)
    seen = hold(s3, names[50], 50 + 32)
    run_backup(t, *command, s3.url, env=KEYS)
    assert seen == [50 + 32] and sorted(requested(s3)[:101]) == names


def test_large_segments_shrink_the_window(t):
    s3, names = long_log(t, 14, bytes(3 << 20))
    seen = hold(s3, names[6], 6 + 5)
    run_backup(t, 'get', 'out.db', s3.url, env=KEYS)
    assert seen == [6 + 5] and sorted(requested(s3)) == names


def test_errors_are_judged_in_order(t):
    s3, names = long_log(t, 100)
    s3.archived = {names[50], names[60]}
    hold(s3, names[50], 61)
    _, err, rc = run_backup(t, 'get', 'out.db', s3.url, env=KEYS, ok=False)
    assert rc != 0 and names[50][-70:] in err and names[60][-70:] not in err, err


@pytest.mark.parametrize('failures', [4, 5])
def test_a_segment_gets_five_tries(t, failures):
    s3, names = long_log(t, 100)
    s3.reject = lambda handler, body: handler.path.endswith(names[50]) and requested(s3).count(names[50]) <= failures and (503,)
    _, err, rc = run_backup(t, 'get', 'out.db', s3.url, env=KEYS, ok=False)
    assert (rc == 0) == (failures < 5) and requested(s3).count(names[50]) == 5, err
