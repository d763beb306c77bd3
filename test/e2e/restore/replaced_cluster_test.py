# SPDX-License-Identifier: Apache-2.0
"""Tests that machines which a restore has excluded stay stopped when they return, and both ways out."""
import json
import re
import signal

import pytest

from cairn_test import until
from conditions import expect_condition
from join import JoinCluster
from shell_restore import Command, bootstrapped, lose_all, restore_lost, value, with_backup

STOPPED = "a restore has replaced this member's cluster"


def restore_on_m1(c):
    """m2 and m3 lose power with k=new. m1 restores k=old."""
    m1, *others = c.members
    c.ctl('put', 'k', 'new')
    for m in others:
        m.ctl('put', 'later', m.name)  # its WAL now records that k is committed
    for m in others:
        m.kill()
        m.log_path.write_text('')
    out = Command(m1, 'restore', 'snapshot.db', '--without=m2,m3', stdin='yes\nyes\n').wait()
    assert 'nothing will stop it' not in out, out
    return c.members


def printed(m, verb):
    """Returns the arguments of the command that the stopped member has logged."""
    m.wait_for_log(STOPPED)
    return re.findall(f'`cairnctl ({verb} .*?)`', m.log())[-1].split()


def await_green_backup(c, *check_args):
    c.ctl('backup', 'wait')
    until('a green backup', lambda: c.ctl('backup', 'status', ok=False)[2] == 0, details=lambda: c.ctl('backup', 'status', ok=False))
    c.ctl('backup', 'check', *check_args, f'--backup-auth-key-file={c.dir}/backup-auth.key')


def test_returning_machines_stop_and_rejoin(t):
    c = with_backup(t)
    m1, m2, m3 = restore_on_m1(c)
    for m in m2, m3:
        m.start().wait_for_log(STOPPED)
    assert 'm2 has stopped at revision' in str(expect_condition(m2, 'cluster_replaced'))
    assert 'a restore has replaced' in m2.ctl('get', 'k', '--consistency=s', ok=False)[1]
    assert c.ctl('endpoint', 'health', ok=False)[2] != 0
    found = [f['identifier'] for f in json.loads(c.ctl('doctor', '-w', 'json', ok=False)[0])['findings']]
    assert found.count('cluster_replaced') == 2 and 'cluster_id_mismatch' not in found, found
    m2.ctl('snapshot', 'save', 'stopped.db')
    assert b'later' in (t.dir / 'stopped.db').read_bytes()

    for m in c.members:  # it remembers, without any other machine
        m.kill()
    m2.log_path.write_text('')
    m2.start().wait_for_log(STOPPED)
    c.wait([m1.start()])
    for m in m2, m3.start():
        Command(m, *printed(m, 'rejoin')).wait()
        assert (m.data_dir / 'member/replacement').read_text() == (m1.data_dir / 'member/replacement').read_text()
    assert value(c) == 'old'
    await_green_backup(c)
    assert 'histories' not in Command(m1, 'restore', '--dry-run', '--to=latest').wait()


@pytest.mark.nightly
def test_etcds_client_reaches_only_the_restored_cluster_until_the_old_data_is_restored(t):
    etcdctl = t.reference('3.7')['etcdctl']
    c = with_backup(t)
    m1, m2, m3 = restore_on_m1(c)
    m2.start()
    m3.start()
    for n in range(24):
        c.ctl('put', f'go/{n}', 'v', ctl=etcdctl)
        assert c.ctl('get', 'k', '--consistency=s', '--print-value-only', ctl=etcdctl)[0] == 'old\n'
    assert len(m1.ctl('get', 'go/', '--prefix', '--keys-only')[0].split()) == 24
    assert c.ctl('endpoint', 'health', ctl=etcdctl, ok=False)[2] != 0 and 'ready to serve' not in m2.log() + m3.log()
    Command(m2, *printed(m2, 'restore'), stdin='yes\nyes\n').rejoin([m1, m3]).wait()
    assert value(c) == 'new' and c.json('get', 'k')['header']['revision'] == 4_000_000_000
    await_green_backup(c)


@pytest.mark.nightly
def test_latest_asks_after_both_clusters_have_taken_writes(t):
    c = with_backup(t)
    m1, *others = restore_on_m1(c)
    m1.process.send_signal(signal.SIGSTOP)
    c.wait([m.start() for m in others]).ctl('put', 'k', 'late', members=others)
    c.ctl('backup', 'wait', members=others, ok=False)
    m1.process.send_signal(signal.SIGCONT)
    for m in others:
        Command(m, *printed(m, 'rejoin')).wait()
    await_green_backup(c, '--timeline=2')
    for command in ['get', 'latest.db'], ['check']:
        assert 'timeline 1 got writes' in c.ctl('backup', *command, f'--backup-auth-key-file={c.dir}/backup-auth.key', ok=False)[1]
    lose_all(c)
    assert 'answer with --timeline' in Command(m1, 'restore', '--yes', '--to=latest').wait(1)
    assert 'the backup: revision 2000000000' in Command(m1, 'restore', '--dry-run', '--to=latest', stdin='2\n').wait()
    Command(m1, 'restore', '--to=latest', stdin='1\nyes\n').wait()
    assert value(c) == 'late'
    await_green_backup(c)
    assert 'histories' not in Command(m1, 'restore', '--dry-run', '--to=latest').wait()


def test_an_unknown_cluster_id_is_a_warning(t):
    assert 'nothing will stop it' in restore_lost(lose_all(bootstrapped(t, 1)), '--dry-run', 'snapshot.db')


def assert_unaffected(c, members, restored):
    """Each member asks the machine of the restored cluster at its start."""
    until('the restored machine responds', restored.readiness)
    for m in members:
        m.kill()
        m.has_join = True
        m.start()
    c.wait(members).ctl('put', 'k', 'current', members=members)
    assert not any(STOPPED in m.log() for m in members)


@pytest.mark.nightly
@pytest.mark.parametrize('has_snapshot', [True, False])
def test_a_cluster_with_an_old_token_continues(t, has_snapshot):
    c = JoinCluster(t).found()
    c.ctl('put', 'k', 'old')
    c.ctl('snapshot', 'save', 'snapshot.db')
    m1, *others = restore_on_m1(c)
    m1.kill()
    for m in others:
        m.wipe().has_join = False
        if has_snapshot:
            c.ctl('snapshot', 'restore', 'snapshot.db', f'--data-dir={m.data_dir}', f'--name={m.name}', f'--initial-cluster={c.initial_cluster()}',
                  f'--initial-cluster-token={c.token}', f'--initial-advertise-peer-urls={m.peer_url}')
    c.wait([m.start() for m in others])
    assert f'{others[0].json("get", "k")["header"]["cluster_id"]:x}' in (m1.data_dir / 'member/replacement').read_text()
    assert_unaffected(c, others, m1.start())


@pytest.mark.nightly
def test_a_removed_machine_cannot_stop_its_former_cluster(t):
    c = bootstrapped(t)
    retired, *others = c.members
    retired.kill()
    c.wait(others).ctl('member', 'remove', 'm1', members=others)
    for m in others:
        m.stop()
    until('m1 responds', retired.start().readiness)
    Command(retired, 'restore', '--from-disk', '--without=m2,m3', stdin='yes\nyes\n').wait()
    assert_unaffected(c, others, retired)
