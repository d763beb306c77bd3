# SPDX-License-Identifier: Apache-2.0
"""Tests that a mistake or an interruption during the first start of a member does not damage it or its cluster."""
import re

import pytest

from cairn_test import until
from cluster import Cluster, lose


def shrink_to_one(t, *args):
    """Returns a cluster that was restored from a snapshot to m1 alone. m2 and m3 are empty and keep their settings."""
    c = Cluster(t, args=args)
    for m, port in zip(c.members, sorted((m.peer_port for m in c.members), key=str, reverse=True)):
        m.peer_port = port  # peers are queried in the order of their URLs, so m1 is the last one
    m1 = c.start().members[0]
    c.ctl('put', 'a', '1')
    c.ctl('snapshot', 'save', str(t.dir / 'saved.db'), members=[m1])
    lose(c.members)
    t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', str(t.dir / 'saved.db'), '--name', 'm1', '--data-dir', str(m1.data_dir),
           '--initial-cluster', f'm1={m1.peer_url}', '--initial-advertise-peer-urls', m1.peer_url])
    return c.wait([m1.start()])


def join_settings(output):
    return 'existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', output)[1]


def follow_advice(c, log, command):
    """Runs the advised command against m1, and returns its output."""
    advice = re.search(rf'`cairnctl ({command} [^`]+)`', log)
    assert advice, log[-3000:]
    return c.ctl(*advice[1].split(), members=c.members[:1])[0]


def promote(c, m):
    until('the learner is promoted', lambda: c.ctl('member', 'promote', m.name, members=c.members[:1], ok=False)[2] == 0)
    c.wait([c.members[0], m]).assert_equal([c.members[0], m])


@pytest.mark.parametrize('has_backup', [True, False])
def test_added_machine_with_old_settings(t, has_backup):
    (t.dir / 'store').mkdir()
    c = shrink_to_one(t, *(['--backup-to', f'file://{t.dir}/store'] if has_backup else []))
    m1, m2, _ = c.members
    if has_backup:
        c.ctl('backup', 'wait', members=[m1])
    follow_advice(c, m2.failed_start(), 'member add')
    c.ctl('put', 'b', '2', members=[m1])  # the advice has not cost the quorum
    for program in 'etcd', 'cairn':
        m2.binary = str(t.bin(program))
        log = m2.failed_start()
        assert 'has added this machine' in log and not (m2.data_dir / 'member').exists(), log[-3000:]
    m2.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER=([^"\s]+)', log)[1])
    promote(c, m2.start())


def start_m2_unnoticed(t):
    """Returns a cluster whose m2 has created a cluster of its own while m1 was down."""
    c = shrink_to_one(t)
    m1, m2, _ = c.members
    m1.kill()
    m2.log_path.write_text('')
    m2.start()
    until('m2 runs', lambda: 'starting a new election' in m2.log())
    return c.wait([m1.start()])


def test_two_empty_machines_do_not_form_a_cluster(t):
    assert 'this machine is not one of its members' in start_m2_unnoticed(t).members[2].failed_start()


def test_cluster_id_mismatch_is_named(t):
    c = start_m2_unnoticed(t)
    m1, m2, _ = c.members
    c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={m2.peer_url}', members=[m1])
    until('m1 names the cause', lambda: 'on peer connection (cluster ID mismatch)' in m1.log())
    assert 'connection refused' not in m1.log().split('added member')[-1]


def add_learner(t):
    c = Cluster(t, size=2)
    m1, m2 = c.members
    m1.initial = ('new', f'm1={m1.peer_url}')
    c.wait([m1.start()]).ctl('put', 'a', '1', members=[m1])
    m2.initial = join_settings(c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={m2.peer_url}', members=[m1])[0])
    return c, m2


def test_join_is_interrupted_before_the_first_entry(t):
    c, m2 = add_learner(t)
    m2.args = ['--listen-peer-urls', f'http://127.0.0.2:{m2.peer_port}']  # the leader cannot reach it
    m2.start()
    until('the WAL exists', lambda: 'starting local member' in m2.log())
    m2.kill()
    m2.args = []
    promote(c, m2.start())


def test_join_with_an_empty_wal_directory(t):
    """A kill can leave the directory without a segment, and a mount point is empty from the start."""
    c, m2 = add_learner(t)
    (t.dir / 'wal').mkdir()
    m2.args = ['--wal-dir', str(t.dir / 'wal')]
    promote(c, m2.start())


def test_an_unmounted_wal_directory_is_not_a_lost_member(t):
    c = Cluster(t)
    m = c.members[0]
    m.args = ['--wal-dir', str(t.dir / 'wal')]
    c.start().ctl('put', 'a', '1')
    m.stop()
    (t.dir / 'wal').rename(t.dir / 'elsewhere')
    (t.dir / 'wal').mkdir()
    log = m.failed_start()
    assert 'there is no WAL in' in log and 'replace the member' not in log, log[-3000:]
