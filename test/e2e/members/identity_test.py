# SPDX-License-Identifier: Apache-2.0
"""Tests that machines with --join act only on their own disk and cluster. sim/scenarios/two_clusters.c has more accidents."""
import shutil
import socket

import pytest

from cairn_test import HANG_S, free_port, until
from conditions import expect_cleared, expect_condition
from join import JOIN_S, JoinCluster, JoinMember


def bootstrapped(t, **kw):
    c = JoinCluster(t, **kw)
    for m in c.members:
        m.start()
    c.ctl('bootstrap')
    c.ctl('put', '/registry/a', '1')
    return c


def refusal(m):
    assert m.start().process.wait(HANG_S) == 1, m.log()[-2000:]
    return m.log().splitlines()[-1]


def restore(c, m, *flags):
    cluster = ','.join(f'{other.name}={other.peer_url}' for other in c.members)
    return c.ctl('snapshot', 'restore', 'snapshot.db', f'--data-dir={m.data_dir}', f'--name={m.name}', f'--initial-cluster={cluster}',
                 '--initial-cluster-token=t', f'--initial-advertise-peer-urls={m.peer_url}', *flags, ok=False)


def test_ready_means_voter(t):
    c = bootstrapped(t)
    m, before = c.members[0], c.listed()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(t.dir / 'notify'))
        notify.settimeout(JOIN_S)
        m.env = {'NOTIFY_SOCKET': str(t.dir / 'notify')}
        m.wipe().start()
        while notify.recv(4096) != b'READY=1':
            pass
    c.members[1].kill()  # as a playbook would
    c.ctl('put', 'b', '1', '--command-timeout=30s', members=[m])
    member_id, _, is_learner = c.listed()[m.peer_url]
    assert member_id != before[m.peer_url][0] and not is_learner


@pytest.mark.nightly
def test_copied_and_swapped_disks_are_refused(t):
    c = bootstrapped(t)
    _, m2, m3 = c.members
    before = c.listed()
    m2.stop()
    m3.stop()
    m2.data_dir, m3.data_dir = m3.data_dir, m2.data_dir
    assert f'another member, m3={m3.peer_url}' in refusal(m2) and f'another member, m2={m2.peer_url}' in refusal(m3)
    m2.data_dir, m3.data_dir = m3.data_dir, m2.data_dir
    shutil.copytree(m2.data_dir, m3.wipe().data_dir)
    m2.start()
    assert 'If this machine is a copy' in refusal(m3)
    m3.join = c.join_list().replace(m2.entry, f'm2=localhost:{m2.peer_port}')  # only the stored name gives it away
    assert 'If this machine is a copy' in refusal(m3)
    m3.join = None
    assert c.wait([m2]).listed() == before
    c.wait_replaced(m3.wipe().start(), before)


def test_changed_address_fails_readiness_until_it_is_recorded(t):
    c = bootstrapped(t, size=1)
    m = c.members[0]
    m.stop()
    m.peer_port = free_port()
    c.wait([m.start()])
    expect_condition(m, 'peer_url_mismatch')
    c.ctl('member', 'update', 'm1', f'--peer-urls=https://{m.peer_host}:{m.peer_port}')
    expect_cleared(m, 'peer_url_mismatch')

    c.ctl('snapshot', 'save', 'snapshot.db')
    c.ctl('snapshot', 'restore', 'snapshot.db', f'--data-dir={m.wipe().data_dir}')
    assert "has never served and is not this machine's entry in --join, default=http://localhost:2380" in refusal(m)


def test_contradictory_settings(t):
    c = bootstrapped(t, size=1)
    m1, retired, other = c.members[0], JoinMember(c, 'm2'), JoinMember(c, 'm3')
    before = c.listed()
    retired.join = c.join_list([m1, retired, other])
    m1.args = retired.args = ['--initial-cluster=m2=https://10.0.0.2:2380']
    assert 'its two member lists differ' in refusal(retired)
    m1.stop()
    c.wait([m1.start()])
    m1.wait_for_log('--join lacks a member of --initial-cluster')

    retired.args, retired.join = [], f'other={m1.peer_host}:{m1.peer_port},{retired.entry},{other.entry}'
    retired.start().wait_for_reason('has no started member with this name and URL')
    assert c.listed() == before
    rc_and_text = c.ctl('member', 'check', f'other={m1.peer_host}:{m1.peer_port}', ok=False)
    assert rc_and_text[2] == 1 and 'omits members of the cluster: m1' in rc_and_text[1], rc_and_text


@pytest.mark.nightly
@pytest.mark.parametrize('has_wal_dir', [pytest.param(False, marks=pytest.mark.nightly), True])
def test_snapshot_restore_at_a_slow_pace(t, has_wal_dir):
    """The first user's procedure. The first two machines replace the third before its turn."""
    c = bootstrapped(t)
    m1, m2, m3 = c.members
    c.ctl('snapshot', 'save', 'snapshot.db', members=[m1])
    m3.args = [f'--wal-dir={t.dir}/wal'] if has_wal_dir else []
    for m in c.members:
        m.wipe()
    for m in c.members:
        m.start().wait_for_reason('run `cairnctl bootstrap`')
    assert restore(c, m1)[2] == 0
    # On m2, the database appears long before the WAL.
    assert restore(c, m2, f'--data-dir={t.dir}/slow')[2] == 0
    (t.dir / 'slow/member/wal').rename(t.dir / 'slow-wal')
    (t.dir / 'slow').rename(m2.data_dir)
    m2.wait_for_log('waiting until the data that has appeared is complete')
    (t.dir / 'slow-wal').rename(m2.data_dir / 'member/wal')
    c.wait_replaced(m3, {})
    before = c.listed()
    assert 'not empty' in restore(c, m3, *m3.args)[1]

    m3.wipe()
    shutil.rmtree(t.dir / 'wal', ignore_errors=True)
    assert restore(c, m3, *m3.args)[2] == 0
    c.wait_replaced(m3.start(), before)
    assert list((m3.data_dir / 'member.removed-1').glob('*wal/*.wal'))
    for m in c.members:
        until('the data', lambda: m.ctl('get', '/registry/', '--prefix', '--keys-only', ok=False)[0].split() == ['/registry/a'])


def test_restore_on_one_machine_is_reported_as_two_clusters(t):
    c = bootstrapped(t)
    m = c.members[0]
    peer = f'https://{m.peer_host}:{m.peer_port}'
    m.ctl('snapshot', 'save', 'snapshot.db')
    c.ctl('snapshot', 'restore', 'snapshot.db', f'--data-dir={m.wipe().data_dir}', '--name=m1', f'--initial-cluster=m1={peer}',
          f'--initial-advertise-peer-urls={peer}')
    c.wait([m.start()])
    assert 'm1 is in cluster' in str(expect_condition(m, 'two_clusters'))
