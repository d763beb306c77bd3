"""Runs a well-behaved client alongside abusive clients of every kind. It must see no errors, and the leader must not
change. Covers one and three members, without authentication, with passwords and with certificates.

BESIDE_SECS=5 runs each kind separately in each setup for that many seconds and prints a table of the well-behaved
client's latency. This takes about ten minutes.
"""
import os
import time

import pytest

from abuse import KINDS
from cairn_test import until
from swarm import AUTH_MODES, AbuseRun, cluster_of, measure_baseline, random_kinds

SETUPS = [(size, auth_mode) for size in (1, 3) for auth_mode in AUTH_MODES]
ALL_SECS = float(os.environ.get('BESIDE_SECS', 0))
SHORT_SECS, SWARM_SECS = 1.5, 6


def measure_each_kind(c, title):
    base = measure_baseline(c, 3)
    print(f'{title}: baseline p99 {base.p99_ms:.1f} ms')
    for kind in KINDS:
        with AbuseRun(c, [kind], 1) as b:
            time.sleep(ALL_SECS)
        i = b.well_behaved
        print(f'  {kind:13} p50 {i.p50_ms:7.1f}  p99 {i.p99_ms:7.1f} ({i.p99_ms / base.p99_ms:.1f}x)  max {i.max_ms:7.1f} ms, '
              f'{c.members[0].memory_mib():.0f} MiB', flush=True)


@pytest.mark.nightly
def test_each_kind_in_each_setup(t):
    kinds = list(KINDS)
    for at, (size, auth_mode) in enumerate(SETUPS):
        c = cluster_of(t.part(f'{auth_mode}-{size}'), size, auth_mode)
        if ALL_SECS:
            measure_each_kind(c, f'{auth_mode}, {size} members')
        else:
            with AbuseRun(c, kinds[at::len(SETUPS)], at):
                time.sleep(SHORT_SECS)
        for m in c.members:
            m.kill()


def test_many_kinds_at_once(t):
    """A short form of `make swarm`."""
    c = cluster_of(t, 3, 'plain')
    with AbuseRun(c, random_kinds(20, 1), 1):
        time.sleep(SWARM_SECS)
        until('a client exceeds its fair share', lambda: any('client exceeded its fair share' in m.log() for m in c.members))
