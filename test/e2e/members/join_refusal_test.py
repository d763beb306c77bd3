# SPDX-License-Identifier: Apache-2.0
"""Tests the cases in which a machine with --join must not start or join. Each gives its reason and changes nothing."""
import shutil
import socket

import pytest

from cairn_test import HANG_S, until
from cluster import Cluster
from conditions import await_findings
from join import JoinCluster, JoinMember, adjacent_ports
from pki import pki


def doctor(c, identifier):
    rc, report = await_findings(c.ctl, identifier)
    return rc, {f['identifier']: f['what'] for f in report['findings']}


@pytest.mark.parametrize('args, text', [
    (['--join=m1,m2'], 'the list has 2 machines. List an odd number'),
    (['--join=a,b,c'], "no entry has this member's name m1. Set --name to one of a, b, c,"),
    (['--join=m1.a,m1.b,c'], 'the name m1 occurs twice'),
    (['--join=m1=https://a:2380'], 'without a scheme'),
    (['--join=m1', '--initial-advertise-peer-urls=http://10.0.0.1:2380'], 'gives the peer URL http://m1:2380'),
    (['--join=m1', '--discovery-srv=example.com'], 'it replaces discovery'),
])
def test_invalid_settings(t, args, text):
    _, log, rc = t.run([str(t.bin('cairn')), '--name=m1', '--data-dir=data', *args], ok=False)
    assert rc == 1 and text in log, log
    assert not (t.dir / 'data').exists()


def test_shared_ca_is_rejected(t):
    c = Cluster(t, size=1, is_tls=True)
    m = c.members[0]
    m.args = [f'--join=m1=127.0.0.1:{m.peer_port}']
    assert m.start().process.wait(HANG_S) == 1
    assert 'Use a separate CA for peers' in m.log() and not m.data_dir.exists()


def test_empty_machine_never_creates_a_cluster(t):
    """Also covers the default URLs, plain HTTP, systemd's status, and that --initial-cluster-state has no effect."""
    s = t.server(name='m1')
    s.client_port, s.peer_port = adjacent_ports()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(t.dir / 'notify'))
        systemd.settimeout(HANG_S)
        s.env = {'NOTIFY_SOCKET': str(t.dir / 'notify'), 'CAIRN_JOIN': f'm1=127.0.0.1:{s.peer_port}'}
        s.command = lambda: [s.binary, '--name=m1', f'--data-dir={s.data_dir}', '--initial-cluster-state=new']
        s.start(wait=False)
        assert systemd.recv(4096).startswith(b'STATUS=waiting to join: no member responds')
    assert s.get('/livez')[0] == 200 and s.get('/health') == (503, '{"health":"false","reason":"NO CLUSTER"}')
    assert s.get('/readyz')[1].startswith('[-]join failed: no member responds')
    assert 'waiting to join' in s.ctl('put', 'a', '1', '--command-timeout=1s', ok=False)[1]
    assert not s.data_dir.exists()


@pytest.mark.nightly
def test_two_and_three_empty_disks(t):
    c = JoinCluster(t).found()
    c.ctl('put', 'a', '1')
    before = c.listed()
    m1, m2, m3 = c.members
    for m in (m2, m3):
        m.kill()
    m2.data_dir.rename(t.dir / 'unmounted')
    for m in (m2, m3):
        m.wipe().start()
    for m in (m2, m3):
        m.wait_for_reason('docs/how-to/disaster-recovery.md')
    rc, findings = doctor(c, 'join_waiting')
    assert rc == 2 and 'disaster-recovery.md' in findings['join_waiting'], findings
    assert c.listed() == before

    m1.kill()
    m1.data_dir.rename(t.dir / 'm1-unmounted')
    m1.start()
    for m in c.members:
        m.wait_for_reason('has no data either')
    rc, findings = doctor(c, 'join_without_cluster')
    assert rc == 2 and 'no member responds' in findings['join_without_cluster'], findings
    assert not any(m.data_dir.exists() for m in c.members)

    # The volumes are mounted while the processes wait.
    (t.dir / 'm1-unmounted').rename(m1.data_dir)
    (t.dir / 'unmounted').rename(m2.data_dir)
    c.wait_replaced(m3, before)
    after = c.listed()
    assert [after[m.peer_url] for m in (m1, m2)] == [before[m.peer_url] for m in (m1, m2)]
    assert m3.ctl('get', 'a', '--print-value-only')[0] == '1\n'


@pytest.mark.nightly
def test_wrong_machine_changes_nothing(t):
    c = JoinCluster(t).found()
    before = c.listed()
    m1, m2, m3 = c.members
    m3.kill()
    m3.data_dir.rename(t.dir / 'kept')

    def refused(m, text):
        m.start().wait_for_reason(text)
        m.kill()
        assert c.listed() == before and not m.data_dir.exists()

    twin = JoinMember(c, 'm3')
    twin.join = c.join_list([m1, m2, twin])
    refused(twin, f'the name m3 belongs to the member at {m3.peer_url}')

    renamed = JoinMember(c, 'other')
    renamed.peer_port = m3.peer_port
    renamed.join = c.join_list([m1, m2, renamed])
    refused(renamed, 'is the peer URL of the member m3, but this machine is called other')

    # The listed address leads to a running member, as with outdated DNS or a cloned machine.
    clone = JoinMember(c, 'm2')
    clone.data_dir = t.dir / 'clone'
    clone.join = c.join_list()
    clone.args = [f'--listen-peer-urls={clone.peer_url}']
    refused(clone, f'the leader reaches another process at {m2.peer_url}')

    m3.join = f'{m1.entry},{m2.entry},m3=m3.invalid:{m3.peer_port}'
    m3.args = [f'--listen-peer-urls={m3.peer_url}']
    refused(m3, f'cannot reach this machine at https://m3.invalid:{m3.peer_port}: the host name does not resolve')
    m3.join = f'm1.invalid,m2.invalid,{m3.entry}'
    refused(m3, 'm1 (https://m1.invalid:2380): the host name does not resolve')

    m3.join, m3.args = None, ['--compatibility-version=3.5']
    refused(m3, '--compatibility-version')

    pki(t, 'init', '--dir=second-pki')
    shutil.copytree(t.dir / 'second-pki/member', m3.pki_dir, dirs_exist_ok=True)
    m3.args = []
    m3.start()
    until('the reason', lambda: 'check that both machines use the same peer CA' in m3.log())
    m3.kill()
    assert c.listed() == before

    m3.install()
    m3.args = ['--wal-dir=/proc/wal']
    assert m3.start().process.wait(HANG_S) == 1 and 'cannot write to the directory /proc/wal' in m3.log()

    m3.args = []
    (t.dir / 'kept').rename(m3.data_dir)
    c.wait([m3.start()])
    assert c.listed() == before


@pytest.mark.nightly
def test_voter_that_was_added_manually(t):
    c = JoinCluster(t, size=1).found()
    m1, m2 = c.members[0], JoinMember(c, 'm2')
    c.ctl('member', 'add', 'm2', f'--peer-urls={m2.peer_url}')
    m2.join = c.join_list([m1, m2, JoinMember(c, 'm3')])
    m2.start().wait_for_reason('start it once without --join')
    m2.kill()
    m2.has_join, m2.initial = False, ('existing', f'm1={m1.peer_url},m2={m2.peer_url}')
    c.wait([m1, m2.start()])


def test_listed_machines_of_two_clusters(t):
    c = JoinCluster(t)
    m1, m2, m3 = c.members
    for m in (m1, m2):
        m.has_join, m.initial = False, ('new', f'{m.name}={m.peer_url}')
        c.wait([m.start()])
    m3.start().wait_for_reason('the listed machines belong to different clusters')


@pytest.mark.nightly
def test_corrupt_data_is_kept_and_the_advice_works(t):
    c = JoinCluster(t).found()
    before = c.listed()
    m = c.members[0]
    m.stop()
    shutil.rmtree(m.data_dir / 'member/wal')
    m.start().wait_for_log('waits for a repair or a restore')
    assert f'move {m.data_dir} aside' in m.log() and c.listed() == before
    m.data_dir.rename(t.dir / 'aside')
    c.wait_replaced(m, before)
