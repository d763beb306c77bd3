# SPDX-License-Identifier: Apache-2.0
"""Tests --join: a machine with an empty data directory replaces its member, also if a step is interrupted."""
import json
import shutil

import pytest

from cairn_test import HANG_S, until
from conditions import expect_cleared, expect_condition
from join import JoinCluster, JoinMember, Writers


def followers(c):
    leader = c.leader()
    return [m for m in c.members if m is not leader]


@pytest.mark.nightly
def test_each_member_replaces_itself_under_load(t):
    c = JoinCluster(t)
    for m in c.members:
        m.args = [f'--audit-log={t.dir}/{m.name}.audit']
    c.found()
    c.ctl('user', 'add', 'root', '--no-password')
    c.ctl('user', 'grant-role', 'root', 'root')
    c.ctl('auth', 'enable')
    expected = []
    with Writers(c) as writers:
        remaining = list(c.members)
        while remaining:
            m = c.leader() if c.leader() in remaining else remaining[0]
            remaining.remove(m)
            before = c.listed()
            new_id = c.wait_replaced(m.wipe().start(), before)
            expected += [('Join/MemberRemove', m.name, f'{before[m.peer_url][0]:x}'),
                         ('Join/MemberAdd', m.name, f'{new_id:x}'), ('Join/MemberPromote', m.name, f'{new_id:x}')]
    writers.check()
    c.assert_equal()
    assert len(c.listed()) == 3

    def audited():
        lines = [json.loads(line) for m in c.members for line in (t.dir / f'{m.name}.audit').read_text().splitlines()]
        return {(e['op'], e['name'], e['target']) for e in lines
                if e.get('op', '').startswith('Join/') and (e['certificate'], e['result']) == ('cairn:member', 'OK')}
    until('the audit records', lambda: audited() == set(expected))


@pytest.mark.nightly
@pytest.mark.parametrize('failpoint', ['joinAfterRemove', 'joinAfterAdd', 'joinBeforePromote'])
def test_leader_dies_during_the_join(t, failpoint):
    c = JoinCluster(t)
    for m in c.members:
        m.env = {'GOFAIL_FAILPOINTS': f'{failpoint}=panic'}
    c.found()
    m = followers(c)[0]
    before = c.listed()
    m.wipe().start()
    dead = until('the leader dies', lambda: [other for other in c.members if not other.is_running()])[0]
    for other in c.members:
        if other.is_running():
            other.kill()
        other.env = {}
    assert dead is not m
    for other in c.members:
        other.start()
    c.wait_replaced(m, before)
    assert len(c.listed()) == 3
    c.wait().assert_equal()


@pytest.mark.nightly
@pytest.mark.parametrize('failpoint, removed', [('joinAfterAdmission', None), ('raftBeforeSave', None),
                                                ('raftBeforeSave', 'member/wal'), ('beforePublishing', None)])
def test_machine_dies_during_the_join(t, failpoint, removed):
    """Without the WAL, the directory is as a crash between the creation of the database and of the WAL leaves it."""
    c = JoinCluster(t).found()
    m = followers(c)[0]
    before = c.listed()
    m.env = {'GOFAIL_FAILPOINTS': f'{failpoint}=panic'}
    assert m.wipe().start().process.wait(HANG_S) != 0
    first_id = c.listed()[m.peer_url][0]
    if removed:
        shutil.rmtree(m.data_dir / removed)
    m.env = {}
    new_id = c.wait_replaced(m.start(), before)
    assert (new_id != first_id) == (failpoint == 'joinAfterAdmission' or removed is not None)
    c.assert_equal()


@pytest.mark.nightly
def test_removed_learner_without_a_member_list_exits(t):
    c = JoinCluster(t).found()
    m = followers(c)[0]
    m.env = {'GOFAIL_FAILPOINTS': 'raftBeforeSave=panic'}
    assert m.wipe().start().process.wait(HANG_S) != 0
    c.ctl('member', 'remove', f'{c.listed()[m.peer_url][0]:x}', members=[c.leader()])
    m.env = {}
    assert m.start().process.wait(HANG_S) == 0
    assert 'move its data directory' in m.log()


@pytest.mark.nightly
def test_learner_without_a_member_list_outlives_its_cluster(t):
    c = JoinCluster(t).found()
    m, other = followers(c)
    m.env = {'GOFAIL_FAILPOINTS': 'raftBeforeSave=panic'}
    assert m.wipe().start().process.wait(HANG_S) != 0
    for voter in set(c.members) - {m}:
        voter.wipe().start()
    m.env = {}
    m.start()
    other.wait_for_reason('stop that member, move its data directory aside')
    until('the learner explains its state', lambda: 'has not received the member list' in m.log())


def test_replaced_disk_returns_and_keeps_its_data(t):
    c = JoinCluster(t).found()
    m = followers(c)[0]
    before = c.listed()
    m.kill()
    old = m.data_dir.rename(t.dir / 'unmounted')
    c.wait_replaced(m.start(), before)
    before = c.listed()
    m.wipe()
    old.rename(m.data_dir)
    assert m.start().process.wait(HANG_S) == 0
    assert 'move its data directory' in m.log() and (m.data_dir / 'member/snap/db').exists()
    assert c.listed() == before


@pytest.mark.nightly
def test_five_members_with_two_empty_disks(t):
    c = JoinCluster(t, size=5).found()
    before = c.listed()
    with Writers(c) as writers:
        wiped = [m.wipe() for m in followers(c)[:2]]
        for m in wiped:
            m.start()
        for m in wiped:
            c.wait_replaced(m, before)
    writers.check()
    assert len(c.listed()) == 5


@pytest.mark.nightly
def test_new_machines_join_with_a_longer_list(t):
    """They could not apply the addition of a second learner, which the leader would allow."""
    c = JoinCluster(t, size=1)
    c.members[0].args = ['--max-learners=2']
    c.found()
    before = c.listed()
    c.members += [JoinMember(c, 'm2'), JoinMember(c, 'm3')]
    for m in c.members[1:]:
        m.start()
    for m in c.members[1:]:
        c.wait_replaced(m, before)
    c.assert_equal()


@pytest.mark.nightly
def test_leader_without_join_neither_admits_nor_promotes(t):
    c = JoinCluster(t).found()
    plain, other, m = c.members
    plain.stop()
    plain.has_join = False
    c.wait([plain.start()])
    before = c.listed()

    def lead(member):
        c.ctl('move-leader', f'{before[member.peer_url][0]:x}', members=[plain, other])

    lead(plain)
    m.env = {'GOFAIL_FAILPOINTS': 'beforePublishing=panic'}
    m.wipe().start().wait_for_reason('cairnctl move-leader')
    assert c.listed() == before and 'disaster-recovery.md' in m.readiness()
    lead(other)
    assert m.process.wait(HANG_S) != 0
    lead(plain)
    m.env = {}
    until('the learner serves', m.start().readiness)
    assert 'cairnctl move-leader' in expect_condition(m, 'promotion_refused')[0]['what']
    expect_condition(m, 'joining')
    lead(other)
    c.wait_replaced(m, before)
    expect_cleared(m, 'promotion_refused')
