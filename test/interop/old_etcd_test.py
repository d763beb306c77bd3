# SPDX-License-Identifier: Apache-2.0
"""Cairn takes over running clusters of old etcd releases, whose databases hold stale copies of Raft's state."""
import concurrent.futures
import json

import pytest

from cairn_test import free_port, until
from cluster import Cluster, Member
from grpc_client import Client
from lost_quorum import files_of, recover

CORRECTION = "correcting a value in the database that differs from Raft's state"
FAST = ['--heartbeat-interval=20', '--election-timeout=500']


def member_list(c, m):
    """Returns one member's own list as {name: (peer URLs, client URLs, is learner)}."""
    members = c.json('member', 'list', '--consistency=s', members=[m])['members']
    return {x.get('name'): (x['peerURLs'], x.get('clientURLs'), x.get('isLearner', False)) for x in members}


def all_voters(c):
    return {m.name: ([m.peer_url], [m.url], False) for m in c.members}


def succeed(c, *args, members=None):
    """Repeats a membership change, which etcd rejects for some seconds after a member has started."""
    until(' '.join(args), lambda: c.ctl(*args, members=members, ok=False)[2] == 0)


def member_id(c, m):
    return f"{c.status([m])[m.url]['header']['member_id']:x}"


def add_learner(c, name, binary, voters):
    m = Member(c, name, binary=binary)
    succeed(c, 'member', 'add', name, '--learner', '--peer-urls', m.peer_url, members=voters)
    c.members.append(m)
    m.initial = ('existing', c.initial_cluster())
    m.start()
    until(f'{name} responds', lambda: c.status([m]))
    return m


def add_and_promote(c, name, binary):
    """Adds a member as kubeadm does."""
    voters = list(c.members)
    succeed(c, 'member', 'promote', member_id(c, add_learner(c, name, binary, voters)), members=voters)
    c.wait()


def add_updated_learner(c, name, binary, voters):
    """Adds a member that old etcd releases list as a voter, although it stays a learner in Raft."""
    m = add_learner(c, name, binary, voters)
    succeed(c, 'member', 'update', member_id(c, m), '--peer-urls', m.peer_url, members=voters)

    def is_rejected_for_good():
        error = c.ctl('member', 'promote', member_id(c, m), members=voters, ok=False)[1]
        return 'can only promote a learner member' in error and 'in sync' not in error
    until('the promotion is rejected', is_rejected_for_good)
    return m


def grown_cluster(t, *args):
    """Returns three members of etcd 3.5.16, whose databases show m2 and m3 as learners without names."""
    etcd = t.reference('3.5.16')['etcd']
    c = Cluster(t, size=1, binary=etcd, args=[*FAST, *args]).start()
    add_and_promote(c, 'm2', etcd)
    add_and_promote(c, 'm3', etcd)
    put_many(c.members[0], 20)
    return c


def put_many(m, count):
    def put(share):
        client = Client(m.client_port)
        for _ in range(share):
            client.put(b'k', b'v')
        client.close()
    with concurrent.futures.ThreadPoolExecutor(10) as pool:
        list(pool.map(put, [count // 10] * 10))


def replace(t, m, binary=None):
    if m.is_running():
        m.stop()
    m.binary = str(binary or t.bin('cairn'))
    return m.start()


@pytest.mark.parametrize('snapshot_count', [100000, 5])
def test_promoted_learners_are_voters(t, snapshot_count):
    c = grown_cluster(t, f'--snapshot-count={snapshot_count}')
    m1, m2, m3 = c.members
    replace(t, m1)
    c.wait()
    assert member_list(c, m1) == all_voters(c)
    assert m1.log().count(CORRECTION) >= 2
    m2.kill()
    m3.kill()
    assert c.ctl('put', 'alone', 'x', '--command-timeout=2s', members=[m1], ok=False)[2] != 0
    m2.start()
    m3.start()
    c.wait().assert_equal()
    corrections = m1.log().count(CORRECTION)
    replace(t, m1)
    c.wait()
    assert m1.log().count(CORRECTION) == corrections
    replace(t, m1, m2.binary)
    c.wait().assert_equal()
    assert member_list(c, m1) == all_voters(c)


def findings(c, members):
    report = json.loads(c.ctl('doctor', '--migration', '-w', 'json', members=members, ok=False)[0])
    return {f['identifier']: f for f in report['findings']}, report.get('migration', {}).get('verdict')


def test_updated_peer_url_is_used(t):
    c = grown_cluster(t)
    m1, m2, m3 = c.members
    m3_id = member_id(c, m3)
    m3.stop()
    m3.peer_port = free_port()
    succeed(c, 'member', 'update', m3_id, '--peer-urls', m3.peer_url, members=[m1, m2])
    m3.start()
    c.wait()
    replace(t, m1)
    c.wait()
    assert member_list(c, m1) == all_voters(c)


@pytest.mark.parametrize('release', ['3.4', '3.5.0', '3.5.16', '3.6.0'])
def test_rejected_promotion_stays_rejected(t, release):
    etcd = t.bin('debian-etcd') if release == '3.4' else t.reference(release)['etcd']
    c = Cluster(t, size=1, binary=etcd, args=FAST).start()
    m1 = c.members[0]
    m2 = add_updated_learner(c, 'm2', etcd, [m1])
    put_many(m1, 20)
    m2.kill()
    for _ in range(2):
        replace(t, m1)
        c.wait([m1])
        assert member_list(c, m1)['m2'] == ([m2.peer_url], [m2.url], True)


def test_learner_that_only_etcd_accepts_is_added_by_a_restart(t):
    """etcd does not count the updated learner, so only Cairn rejects the next one."""
    etcd = t.reference('3.5.16')['etcd']
    c = Cluster(t, binary=etcd, args=FAST)
    m1, m2, m3 = voters = list(c.members)
    # A joining etcd asks only the lowest peer URL for the member list, and m1's will lack m5.
    m3.peer_port, m2.peer_port, m1.peer_port = sorted((m.peer_port for m in voters), key=str)
    c.start()
    add_updated_learner(c, 'm4', etcd, voters)
    put_many(m1, 20)  # etcd must apply the rejected promotion, because Cairn would accept it
    replace(t, m1)
    c.wait(voters)
    assert 'member_list_mismatch' in findings(c, voters)[0]
    if c.leader() is m1:
        c.ctl('move-leader', member_id(c, m2), members=voters)
    add_learner(c, 'm5', etcd, [m2])
    assert m1.process.wait(60) != 0
    assert 'a member has joined the cluster that this member did not accept' in m1.log()
    m1.start()
    c.wait(voters)
    assert member_list(c, m1)['m5'][2]


def test_received_snapshot_has_the_promoted_voters(t):
    c = grown_cluster(t, '--snapshot-count=100')
    m1, m2, m3 = c.members
    m3.stop()
    put_many(c.wait([m1, m2]).leader(), 5300)  # etcd keeps 5,000 entries for slow followers
    replace(t, m3)
    c.wait()
    assert 'applied snapshot' in m3.log()
    assert member_list(c, m3) == all_voters(c)
    for m in c.members:
        m.kill()
    m3.start()
    until('m3 responds', lambda: c.status([m3]))
    assert member_list(c, m3) == all_voters(c)


def test_recover_lists_the_promoted_voters(t):
    c = grown_cluster(t)
    c.ctl('defrag', members=c.members[:1])  # commits the database, whose index the summary describes
    for m in c.members:
        m.kill()
    seen, report = recover(t, c.members[0].data_dir, t.dir / 'recovered.db')
    assert {(m['name'], m.get('isLearner', False)) for m in seen['members']} == {(m.name, False) for m in c.members}
    assert [r['name'] for r in report['restore']] == ['m1', 'm2', 'm3']


def test_etcd_3_4_without_its_snap_file_is_refused(t):
    """Its WAL has no ConfState, so the voters are unknown."""
    m = t.server(binary=t.bin('debian-etcd'), args=['--snapshot-count=5']).start()
    put_many(m, 20)
    m.stop()
    for path in m.data_dir.glob('member/snap/*.snap'):
        path.unlink()
    before = files_of(m.data_dir)
    m.binary = str(t.bin('cairn'))
    assert m.start(wait=False).process.wait(60) != 0
    assert 'has no valid list of voters. Nothing was changed' in m.log()
    assert files_of(m.data_dir) == before


def test_database_of_etcd_3_4_has_no_term(t):
    """m1 has acknowledged writes that m3 lacks. It must not vote for m3 after it has saved a Raft snapshot."""
    c = Cluster(t, binary=str(t.bin('debian-etcd')), args=FAST).start()
    m1, m2, m3 = c.members
    m3.stop()
    put_many(c.wait([m1, m2]).leader(), 10100)
    revision = c.json('get', 'k', members=[m1])['header']['revision']
    m2.process.kill()
    m1.kill()
    replace(t, m1)
    until('m1 saves a snapshot', lambda: list(m1.data_dir.glob('member/snap/*.snap')))
    m1.stop()
    assert not list(m1.data_dir.glob('member/snap/0000000000000000-*.snap'))
    m1.args = ['--election-timeout=3000']  # m3 campaigns first
    replace(t, m3)
    m1.start()
    c.wait([m1, m3])
    assert c.json('get', 'k', members=[m3])['header']['revision'] == revision


def test_snapshot_from_idle_3_5_4_leader(t):
    """`alarm list` advances the log of etcd 3.5.4, but not the index in its database (etcd pull request 14429)."""
    c = Cluster(t, binary=t.reference('3.5.4')['etcd'], args=[*FAST, '--snapshot-count=100']).start()
    m1, m2, m3 = c.members
    m3.stop()
    leader = c.wait([m1, m2]).leader()
    put_many(leader, 5300)
    c.ctl('alarm', 'list', members=[leader])
    replace(t, m3)
    until('m3 installs the snapshot', lambda: 'applied snapshot' in m3.log())
    assert 'failed to receive a snapshot' not in m3.log()
    assert '"value":"consistent index"' in m3.log()
    m3.kill()
    m3.start()
    c.wait().assert_equal()
