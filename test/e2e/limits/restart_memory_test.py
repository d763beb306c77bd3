# SPDX-License-Identifier: Apache-2.0
"""Tests that a member runs, restarts and catches up within --memory-limit, however long its WAL is."""
import concurrent.futures

import pytest

from abuse import PUT, put
from cluster import Cluster
from endpoint import Endpoint

LIMIT_MIB = 128
ARGS = ['--memory-limit', str(LIMIT_MIB << 20), '--quota-backend-bytes', str(8 << 30)]
NO_SNAPSHOTS = ['--snapshot-count', '100000000']
VALUE = b'v' * 100_000
WRITERS = 16


def write(server, keys):
    def run(part):
        p = Endpoint(server.client_port).peer()
        for key in part:
            p.request(PUT, put(key, VALUE))
        p.close()
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as pool:
        list(pool.map(run, (keys[i::WRITERS] for i in range(WRITERS))))


def check(phase, servers, puts):
    """Checks that each server has applied all puts, and that its peak RSS is below the limit."""
    for s in servers:
        assert s.json('--command-timeout', '120s', 'get', 'none')['header']['revision'] == puts + 1
        peak_mib = s.peak_memory_mib()
        print(f'{phase}: {s.name} used {peak_mib} MiB')
        assert peak_mib < LIMIT_MIB, phase


def test_restart_with_a_wal_larger_than_the_limit(t):
    s = t.server(args=ARGS).start()
    write(s, [b'k'] * 1500)
    check('load', [s], 1500)
    s.kill()
    check('kill', [s.start()], 1500)
    s.stop()
    check('clean stop', [s.start()], 1500)
    s.stop()
    (s.data_dir / 'member/snap/db').unlink()
    s.args.append('--force-new-cluster')
    check('whole WAL unapplied', [s.start()], 1500)


@pytest.mark.nightly
@pytest.mark.parametrize('size', [1, 3])
def test_restart_with_a_large_database(t, size):
    c = Cluster(t, size, args=ARGS).start()
    write(c.members[0], [b'%d' % i for i in range(12_000)] + [b'k'] * 3000)
    check('load', c.members, 15_000)
    for how in 'kill', 'stop':
        for m in c.members:
            getattr(m, how)()
        check(how, c.start().members, 15_000)


@pytest.mark.nightly
def test_catch_up_from_a_leader_with_more_memory(t):
    c = Cluster(t, args=NO_SNAPSHOTS).start()
    late = c.members[2]
    late.stop()
    c.wait(c.members[:2])
    write(c.members[0], [b'k'] * 5000)
    late.args += ARGS
    check('catch up', [late.start().wait_ready()], 5000)
