# SPDX-License-Identifier: Apache-2.0
"""Tests ETCD_RESTORE. Machines that have lost all data restore themselves from the backup. In situations that only
resemble a total loss, startup fails with instructions.
"""
import base64
import os
import re
import shutil
import signal
import time
from pathlib import Path

import pytest

from backups import Writer, fast_cluster, key_pair, newest, wait_for_revision
from cairn_test import HANG_S, Skip, until
from cluster import https_get, lose


def test_restore_after_losing_all_disks(t):
    c, url = fast_cluster(t, is_tls=True)
    c.start()
    w = Writer(c.leader(), pause_s=0.01)
    w.start()
    while len(w.acked) < 50:
        time.sleep(0.05)
    min_keys = len(w.acked)
    wait_for_revision(t, url, w.acked[-1][1])
    m1, m2, m3 = c.members
    for m in c.members:
        m.kill()
    w.join(HANG_S)
    shutil.copytree(m3.data_dir, t.dir / 'old')
    lose(c.members)
    rev = newest(t, url)[0][0]
    for m in c.members:
        m.env = {'ETCD_RESTORE': 'latest'}
    m2.start()
    m1.start()
    m1.wait_for_log('m3 (https://127.0.0.1:')
    assert 'CAIRN_RESTORE_WITHOUT=m3' in m1.log()
    assert https_get(m1, '/livez')[0] == 200
    status, text = https_get(m1, '/readyz')
    assert status == 503 and 'm3' in text, text
    err = c.ctl('member', 'list', members=[m1], ok=False)[1]  # the waiting member also responds to gRPC
    assert 'is restoring from the backup' in err, err
    m1.kill()  # the staged restore survives a restart
    m1.start()
    m3.start()
    c.wait()
    assert m1.log().count('restoring it from the backup') == 1, m1.log()[-3000:]
    got = [int(base64.b64decode(kv['value'])) for kv in c.json('get', 'n/', '--prefix').get('kvs', [])]
    assert got == list(range(1, len(got) + 1)) and len(got) >= min_keys, (len(got), min_keys)
    assert len(got) == len([a for a in w.acked if a[1] <= rev]), (len(got), rev)
    c.assert_equal()
    # A watch from a revision before the restore fails as compacted.
    assert c.json('get', 'x')['header']['revision'] >= 2000000000
    assert 'compacted' in c.ctl('watch', 'n/', '--prefix', f'--rev={rev}', ok=False)[1]
    assert not (m1.data_dir / 'member.new').exists()
    # The new cluster rejects a member of the old one.
    m3.stop()
    shutil.move(m3.data_dir, t.dir / 'new')
    shutil.move(t.dir / 'old', m3.data_dir)
    m3.log_path.write_text('')
    m3.start()
    m3.wait_for_log('cluster ID mismatch')
    assert c.ctl('endpoint', 'health', members=[m3], ok=False)[2] != 0
    m3.kill()
    shutil.rmtree(m3.data_dir)
    shutil.move(t.dir / 'new', m3.data_dir)
    m3.start()  # ETCD_RESTORE is still set
    c.wait()


@pytest.mark.nightly
def test_restore_must_be_requested(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    c.start()
    put = c.json('put', 'a', '1')['header']['revision']
    wait_for_revision(t, url, put)
    lose([m])
    output = m.failed_start()
    assert f'contains a backup up to revision {put}' in output and 'CAIRN_RESTORE=latest' in output, output
    m.env = {'ETCD_RESTORE': str(put)}
    c.start()
    assert c.ctl('get', 'a', '--print-value-only')[0].strip() == '1'
    lose([m])
    m.env = {'ETCD_RESTORE': 'none'}
    c.start()
    assert c.json('get', 'a')['header']['revision'] == 1
    m.stop()


def test_unreachable_repository_fails_the_first_start(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    (t.dir / 'store').rmdir()
    output = m.failed_start()
    assert 'repository cannot be read' in output and str(t.dir / 'store') in output and 'CAIRN_RESTORE=none' in output, output
    m.env = {'ETCD_RESTORE': 'none'}
    c.start()
    m.stop()
    m.env = {}
    c.start()  # later starts do not need the repository
    m.stop()


@pytest.mark.nightly
def test_encrypted(t):
    crt, key = key_pair(t, 'safe', ['rsa:2048'])
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    m.args = ['--backup-encrypt-to', str(crt)]
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    lose([m])
    m.env = {'ETCD_RESTORE': 'latest'}
    output = m.failed_start()
    assert 'it is encrypted: provide the private key with CAIRN_RESTORE_KEY_FILE' in output, output[-3000:]
    m.env['ETCD_RESTORE_KEY_FILE'] = str(t.dir / 'missing.key')
    output = m.failed_start()
    assert f'CAIRN_RESTORE_KEY_FILE: cannot read {t.dir}/missing.key' in output, output[-3000:]
    m.env['ETCD_RESTORE_KEY_FILE'] = str(key)
    c.start()
    assert c.ctl('get', 'a', '--print-value-only')[0].strip() == '1'
    c.ctl('backup', 'wait')
    origin, = (t.dir / 'store').glob('0002-*/origin')
    assert '"parent":"0001-' in origin.read_text()
    m.stop()
    key.unlink()
    c.start()  # the setting remains, but the key is no longer read
    m.stop()


@pytest.mark.nightly
def test_users_are_restored(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    c.start()
    c.ctl('user', 'add', 'root:secret')
    c.ctl('user', 'grant-role', 'root', 'root')
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    c.ctl('auth', 'enable')
    m.stop()  # uploads once more at shutdown
    lose([m])
    m.env = {'ETCD_RESTORE': 'latest'}
    m.start()
    until('the cluster serves and requires authentication', lambda: 'user name is empty' in c.ctl('get', 'a', ok=False)[1])
    assert c.ctl('--user', 'root:secret', 'get', 'a', '--print-value-only')[0].strip() == '1'
    m.stop()


def test_no_restore_while_the_cluster_runs(t):
    c, url = fast_cluster(t)
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    m = c.members[2]
    rest = c.members[:2]
    m.env = {'ETCD_RESTORE': 'latest'}
    lose([m])
    output = m.failed_start()
    advice = re.search(r'`cairnctl (member replace m3)`', output)
    assert advice, output[-3000:]
    c.wait(rest)  # it may have been the leader
    added = c.ctl(*advice[1].split(), members=rest)[0]
    m.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', added)[1])
    m.start()
    until('the learner is promoted', lambda: c.ctl('member', 'promote', 'm3', members=rest, ok=False)[2] == 0)
    c.wait()
    c.assert_equal()


@pytest.mark.nightly
def test_a_replaced_member_joins_after_a_partition(t):
    c, _ = fast_cluster(t)
    c.start().ctl('backup', 'wait')
    m, rest = c.members[2], c.members[:2]
    lose([m])
    for peer in rest:
        peer.kill()
    shutil.copytree(t.dir / 'store', t.dir / 'before')
    for peer in rest:
        peer.start()
    c.wait(rest)
    replace = until('m3 is replaced', lambda: (r := c.ctl('member', 'replace', 'm3', members=rest, ok=False))[2] == 0 and r)
    m.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', replace[0])[1])
    c.ctl('backup', 'wait', members=rest)
    for peer in rest:
        peer.kill()
    assert 'first check that it can reach the peer URLs' in m.failed_start()
    m.env = {'CAIRN_RESTORE': 'latest'}
    output = m.failed_start()
    assert 'no member is named m3' in output and 'first check that it can reach the peer URLs' in output, output[-3000:]
    # A backup from before the replacement still lists m3 as a voter, so the restore begins.
    m.args = ['--backup-to', f'file://{t.dir}/before']
    m.start()
    m.wait_for_log('restored data is ready; waiting to start')
    for peer in rest:
        peer.start()
    m.wait_for_log('joining it instead of restoring')
    until('the learner is promoted', lambda: c.ctl('member', 'promote', 'm3', members=rest, ok=False)[2] == 0)
    c.wait()
    c.assert_equal()
    assert c.json('get', 'x', members=[m])['header']['revision'] == 1 and not (m.data_dir / 'member.new').exists()


def test_a_surviving_member_aborts_the_restore(t):
    c, url = fast_cluster(t)
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    survivor, rest = c.members[2], c.members[:2]
    survivor.kill()
    lose(rest)
    for m in rest:
        m.env = {'ETCD_RESTORE': 'latest'}
        m.start()
    for m in rest:
        m.wait_for_log('CAIRN_RESTORE_WITHOUT=m3')
    survivor.start()
    for m in rest:
        assert m.process.wait(HANG_S) == 1 and 'the cluster is still running' in m.log(), m.log()[-3000:]
        assert not m.data_dir.exists()


@pytest.mark.nightly
def test_membership_comes_from_the_backup(t):
    c, url = fast_cluster(t, size=1)
    m = c.members[0]
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    lose([m])
    m.initial = ('new', f'{c.initial_cluster()},removed=http://127.0.0.1:1')
    m.env = {'ETCD_RESTORE': 'latest'}
    c.start()
    assert [member['name'] for member in c.json('member', 'list')['members']] == ['m1']
    assert c.ctl('get', 'a', '--print-value-only')[0].strip() == '1'


@pytest.mark.nightly
def test_sighup_before_serving(t):
    """The member survives while it waits for a restore or for a quorum, and reloads when it serves."""
    c, url = fast_cluster(t)
    first, *rest = c.members

    def start_with_sighup(waiting):
        first.log_path.write_text('')
        first.start()
        first.wait_for_log(waiting)
        first.process.send_signal(signal.SIGHUP)
        for m in rest:
            m.start()
        until('the member reloads or exits', lambda: 'no TLS files to reload' in first.log() or not first.is_running())
        assert first.is_running(), first.process.returncode
        c.wait()

    start_with_sighup('pre-candidate')
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    lose(c.members)
    for m in c.members:
        m.env = {'ETCD_RESTORE': 'latest'}
    start_with_sighup('waiting for the other members')
    assert c.ctl('get', 'a', '--print-value-only')[0] == '1\n'


def test_sigterm_stops_a_waiting_member_with_pid_1(t):
    """The kernel discards signals that have their default action if the process is a container's first."""
    unshare = ['unshare', '--pid', '--kill-child']
    if t.run([*unshare, 'true'], ok=False)[2] != 0:
        raise Skip('no PID namespaces here')
    m = fast_cluster(t)[0].members[0]
    m.prefix = unshare
    for signo in signal.SIGTERM, signal.SIGINT:
        m.log_path.write_text('')
        m.start()
        m.wait_for_log('pre-candidate')
        os.kill(int(Path(f'/proc/{m.process.pid}/task/{m.process.pid}/children').read_text()), signo)
        assert m.process.wait(HANG_S) == 128 + signo


@pytest.mark.nightly
def test_restore_without_a_lost_machine(t):
    c, url = fast_cluster(t)
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    late, rest = c.members[2], c.members[:2]
    lose(c.members)
    for m in c.members:
        m.env = {'ETCD_RESTORE': 'latest'}
    for m in rest:
        m.start()
    for m in rest:
        m.wait_for_log('CAIRN_RESTORE_WITHOUT=m3')
        m.kill()
        m.env['ETCD_RESTORE_WITHOUT'] = 'm3'
        m.start()
    c.wait(rest)
    assert c.ctl('get', 'a', '--print-value-only', members=rest)[0].strip() == '1'
    assert len(c.json('member', 'list', members=rest)['members']) == 2
    output = late.failed_start()
    assert 'is not one of its members' in output and 'member add m3 --learner' in output, output[-3000:]
