# SPDX-License-Identifier: Apache-2.0
"""Tests database resync. At startup, a member with a corrupt database automatically fetches one from a peer. If that
is impossible or unsafe, it logs the reason and exits without changing its files.
"""
import http.client
import json
import shlex
import shutil

import pytest

import bolt_file
from api import field
from bolt_file import PAGE, db, wipe
from cairn_test import HANG_S, until
from cluster import Cluster
from conditions import await_findings

KEYS = 3000
REPAIRED = "replaced the corrupt database with a copy"


def fill(t, c, prefix):
    t.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', c.leader().endpoint, *c.flags()[:-2], '--op', 'put',
           '--prefix', prefix, '--keys', str(KEYS), '--count', str(KEYS)])


def stopped(t, **kw):
    """Starts and fills a cluster, then kills one member. Returns (cluster, that member)."""
    c = Cluster(t, **kw).start()
    fill(t, c, 'before/')
    c.assert_equal()
    c.members[0].kill()
    return c, c.members[0]


def records(m, is_branch):
    return next(r.page for r in bolt_file.runs(db(m).read_bytes()) if r.bucket == b'key' and r.is_branch == is_branch)


def expect_resync(c, m):
    """Checks that the member resyncs and keeps its identity: it forms a quorum with one other member."""
    before = m.log().count(REPAIRED)
    m.start()
    c.wait()
    assert m.log().count(REPAIRED) == before + 1, m.log()[-3000:]
    c.assert_equal()
    other = c.members[1]
    other.kill()
    until('a write succeeds', lambda: c.ctl('put', 'with', 'it', members=[m], ok=False)[2] == 0)
    other.start()
    c.wait()


def post(m, path, number, headers):
    """Sends a POST request to the peer port. Returns the HTTP status."""
    connection = http.client.HTTPConnection('127.0.0.1', m.peer_port, timeout=HANG_S)
    connection.request('POST', path, field(1, number), headers)
    return connection.getresponse().status


def expect_exit(m, message, while_running=lambda: None):
    before = db(m).read_bytes()
    m.start()
    while_running()
    assert m.process.wait(HANG_S) == 1 and message in m.log() and str(db(m)) in m.log().splitlines()[-1], m.log()[-3000:]
    assert db(m).read_bytes() == before and REPAIRED not in m.log()


def test_each_kind_of_corruption(t):
    c, m = stopped(t, is_tls=True, args=['--snapshot-count', '500'])
    corruptions = [lambda: wipe(db(m), [records(m, False)]), lambda: wipe(db(m), [records(m, True)]), lambda: wipe(db(m), [0, 1]),
                   lambda: db(m).write_bytes(db(m).read_bytes()[:5 * PAGE]), db(m).unlink]
    damaged = None
    for i, corrupt in enumerate(corruptions):
        corrupt()
        damaged = db(m).read_bytes() if db(m).exists() else damaged
        if i % 2 == 0:  # otherwise its WAL is as long as that of the others
            fill(t, c, f'meanwhile/{i}/')
        expect_resync(c, m)
        assert (m.data_dir / 'member/cairn/db.damaged').read_bytes() == damaged
        m.kill()
    m.start()
    c.wait().assert_equal()
    assert m.log().count(REPAIRED) == len(corruptions) and 'replace the member' not in m.log()
    await_findings(c.ctl, 'corrupt_pages_found')
    assert 'Replace the disk' in c.ctl('doctor', ok=False)[0]


def test_resync_without_peer_flags_or_leader(t):
    c, m = stopped(t)
    m.initial = ('new', f'{m.name}={m.peer_url}')  # as kubeadm configures the first member
    c.members[2].kill()
    wipe(db(m), [records(m, False)])
    m.start()
    c.wait(c.members[:2]).assert_equal(c.members[:2])
    assert REPAIRED in m.log()


def test_two_at_once(t):
    c, m = stopped(t)
    c.members[1].kill()
    for damaged in c.members[:2]:
        wipe(db(damaged), [records(damaged, True)])
        damaged.start()
    c.wait().assert_equal()
    assert c.json('get', 'before/', '--prefix', '--limit', '1')['count'] > KEYS // 2


@pytest.mark.nightly
def test_unreadable_meta_pages_need_a_quorum(t):
    """Only this member and the one that is down have the last write, and this member's WAL might have lost it."""
    c = Cluster(t).start()
    m, offline, lagging = c.members
    lagging.kill()
    until('a write succeeds', lambda: c.ctl('put', 'last', 'write', members=[m], ok=False)[2] == 0)
    m.kill()
    offline.kill()
    lagging.start()
    wipe(db(m), [0, 1])
    expect_exit(m, '--repair-without-quorum')
    m.args = ['--repair-without-quorum']
    m.start()
    assert c.wait([m, lagging]).ctl('get', 'last', members=[lagging])[0] == 'last\nwrite\n'


def test_a_running_member_rejects_a_database(t):
    c = Cluster(t).start()
    leader = c.leader()
    donor, target = [m for m in c.members if m is not leader]
    header = c.status([target])[target.url]['header']
    assert post(donor, '/cairn/database', header['member_id'], {'X-Etcd-Cluster-Id': f'{header["cluster_id"]:x}'}) == 200
    until('the snapshot is rejected', lambda: 'failed to send database snapshot' in donor.log())
    assert 'changed leader' not in target.log() and not list(target.data_dir.glob('member/snap/*.snap.db'))


@pytest.mark.nightly
def test_no_peer_is_reachable(t):
    c, m = stopped(t)
    for other in c.members[1:]:
        other.kill()
    wipe(db(m), [0, 1])

    def expect_leases_unavailable():
        until('the member waits for a peer database', lambda: 'requesting a copy' in m.log())
        assert post(m, '/leases', 5, {}) == 503  # 404 would tell a forwarded renewal that the lease is gone
    expect_exit(m, 'no other member has connected', expect_leases_unavailable)
    assert 'start this member again when the other members are running' in m.log().splitlines()[-1]


def test_the_only_member(t):
    c, m = stopped(t, size=1)
    wipe(db(m), [0, 1])
    expect_exit(m, 'this is the only member')


def test_the_only_member_names_the_restore_command(t):
    (t.dir / 'repository').mkdir()
    s = t.server(name='m1', args=[f'--backup-to=file://{t.dir}/repository']).start()
    s.ctl('put', 'k', 'v')
    s.ctl('backup', 'wait')
    s.stop()
    wipe(db(s), [0, 1])
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1
    advice = json.loads(s.log().splitlines()[-1])['next']
    assert f'rename {s.data_dir} ' in advice, advice
    s.data_dir.rename(t.dir / 'corrupt')
    program, *args = shlex.split(advice.split('`')[1])
    t.run([str(t.bin(program)), *args])
    peer_url = f'http://127.0.0.1:{s.peer_port}'
    t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', 'point.db', '--name=m1', f'--data-dir={s.data_dir}', f'--initial-cluster=m1={peer_url}',
           f'--initial-advertise-peer-urls={peer_url}', '--initial-cluster-token=new', '--bump-revision=1000000000', '--mark-compacted'])
    assert s.start().ctl('get', 'k')[0] == 'k\nv\n'


def test_database_is_rebuilt_from_a_complete_wal(t):
    s = t.server().start()
    s.ctl('put', 'k', 'v')
    s.stop()
    s.start().stop()
    assert 'file is missing' not in s.log()
    db(s).unlink()
    assert s.start().ctl('get', 'k')[0] == 'k\nv\n' and 'the database file is missing' in s.log()


def test_resync_can_be_disabled(t):
    c, m = stopped(t)
    wipe(db(m), [0, 1])
    m.args = ['--repair=false']
    expect_exit(m, 'remove --repair=false')
    assert 'requesting a copy' not in m.log()


def test_no_resync_with_a_truncated_wal(t):
    c, m = stopped(t)
    wal, old = m.data_dir / 'member/wal', t.dir / 'old-wal'
    shutil.copytree(wal, old)
    m.start()
    c.wait()
    fill(t, c, 'later/')
    c.assert_equal()
    m.stop()
    shutil.rmtree(wal)
    old.rename(wal)
    wipe(db(m), [records(m, False)])
    expect_exit(m, 'the WAL is also truncated')
