# SPDX-License-Identifier: Apache-2.0
"""Runs the official Go client (client/checks.go) against Cairn and etcd and compares the results.

Covers puts, all range options, revisions, transactions, errors, large values, concurrent clients, maintenance,
leases, watches, locks and elections.
"""
import signal
import subprocess

import pytest

import client_comparison
import reference
from cairn_test import HANG_S
from cluster import Cluster


def command(t):
    return [str(reference.client(t.build)), 'checks']


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)


@pytest.mark.ci
def test_write_that_times_out_is_applied_at_most_once(t):
    """The client repeats a write if the server reports the deadline too early. It does so without a pause only if it
    has several endpoints, so the leader is listed twice.
    """
    client = reference.client(t.build)
    c = Cluster(t).start()
    leader = c.leader()
    followers = [m for m in c.members if m is not leader]
    for m in followers:
        m.process.send_signal(signal.SIGSTOP)
    subprocess.run([client, '-endpoints', f'{leader.url},{leader.url}', '-clients', '30', '-ops', '40', 'timeouts'],
                   check=True, capture_output=True, timeout=HANG_S)
    for m in followers:
        m.process.send_signal(signal.SIGCONT)
    c.wait()
    versions = [kv['version'] for kv in c.json('get', '/timeouts/', '--prefix')['kvs']]
    assert set(versions) == {1}, f'{sum(v > 1 for v in versions)} of {len(versions)} writes were applied twice'
