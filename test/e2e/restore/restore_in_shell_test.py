# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl restore` without a supervisor: its checks, its recovery point, its sources, and servers with unusable data."""
import os
import re
import shutil
import signal
import time

import pytest

from backups import key_pair, repository
from bolt_file import db
from cairn_test import HANG_S, Skip, free_port, until
from conditions import await_findings
from join import JoinCluster
from shell_restore import REJOIN, Command, bootstrapped, refused, value, with_backup
from tiny_s3 import KEYS, TinyS3


def on_own_disk(m, size_mib):
    """Returns a replacement of m.command that moves the data to a tmpfs, which only the server sees."""
    if m.t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    script = f'cp -a "$0" "$0.copy" && mount -t tmpfs -o size={size_mib}m,mode=700 none "$0" && cp -a "$0.copy/." "$0" && exec "$@"'
    command = ['unshare', '-m', 'sh', '-c', script, str(m.data_dir), *m.command()]
    return lambda: command


def test_snapshot_from_standard_input(t):
    c = bootstrapped(t)
    m1, *others = c.members
    c.ctl('put', 'k', 'new')
    (t.dir / 'cut.db').write_bytes((t.dir / 'snapshot.db').read_bytes()[:-512])
    refused(m1, 'standard input is truncated', '--yes', '-', stdin=t.dir / 'cut.db')
    t.run(['gzip', '-k', 'snapshot.db'])
    (t.dir / 'cut.gz').write_bytes((t.dir / 'snapshot.db.gz').read_bytes()[:-4])
    refused(m1, 'its compressed data ends early', '--yes', '-', stdin=t.dir / 'cut.gz')
    refused(m1, 'standard input is empty', '--yes', '-')
    refused(m1, '--resume cannot tell', '--yes', '--resume', '-', stdin=t.dir / 'snapshot.db')
    refused(m1, 'answer with --yes', '-', stdin=t.dir / 'snapshot.db')
    run = Command(m1, 'restore', '--yes', '-', stdin=t.dir / 'snapshot.db')
    run.expect(REJOIN)
    report = await_findings(c.ctl, 'restore_in_progress')[1]
    assert 'has no data' not in str(report) and m1.get('/livez')[0] == 200
    assert 'Warning' not in run.rejoin(others).wait()
    assert value(c) == 'old' and all(m.is_running() for m in c.members)  # under their first PIDs
    until('the restore leaves only the old data', lambda: len(list(m1.data_dir.glob('restore.*'))) == 1)


@pytest.mark.nightly
def test_settings_of_another_server_are_refused(t):
    c = bootstrapped(t)
    m1, m2, _ = c.members
    for text, variables in (('has the data directory', {'ETCD_DATA_DIR': str(t.dir / 'other')}),
                            ('has the data directory', {'ETCD_NAME': m2.name}),
                            ('has the name "m1"', {'ETCD_NAME': 'x1', 'CAIRN_JOIN': c.join_list().replace('m1=', 'x1=')}),
                            ('has the --join list', {'CAIRN_JOIN': m1.entry})):
        refused(m1, text, '--yes', 'snapshot.db', **variables)
    refused(m1, 'but does not respond at', '--yes', 'snapshot.db', CAIRN_JOIN=f'm1=127.0.0.1:{free_port()}')
    assert not (t.dir / 'other').exists()
    (t.dir / 'link').symlink_to(m1.data_dir)
    Command(m1, 'restore', '--dry-run', 'snapshot.db', ETCD_DATA_DIR='link/').wait()


@pytest.mark.nightly
def test_every_machine_is_checked_before_the_question(t):
    c = bootstrapped(t)
    m1, _, m3 = c.members
    c.ctl('put', 'large', input='v' * 1_000_000)
    c.ctl('snapshot', 'save', 'snapshot.db')

    def check(text, **attributes):
        m3.stop()
        vars(m3).update(attributes)
        until('m3 responds', m3.start().readiness)
        refused(m1, text, '--dry-run', 'snapshot.db')

    check('m3 runs without --join', has_join=False)
    check('lacks this machine', has_join=True, join=m3.entry)
    check('the quota of m3 is 900000', join=None, args=['--quota-backend-bytes=900000'])
    m3.args = []
    check(f'not enough disk space in {m3.data_dir} on m3', command=on_own_disk(m3, 190))
    m3.kill()
    assert 'm3 does not report its free space' in Command(m1, 'restore', '--dry-run', 'snapshot.db').wait()


@pytest.mark.nightly
def test_from_disk_needs_a_lost_quorum(t):
    c = bootstrapped(t)
    m1, m2, m3 = c.members
    c.ctl('put', 'lock', 'holder', '--lease', c.ctl('lease', 'grant', '600')[0].split()[1])
    refused(m1, 'has a quorum and accepts writes', '--yes', '--allow-older', '--from-disk')
    m1.stop()
    refused(m1, 'has a quorum and accepts writes', '--yes', '--allow-older', '--from-disk')
    c.wait([m1.start()])
    for m in (m2, m3):
        m.wipe()
    for m in (m2, m3):
        m.start()
    assert '1 keys have leases' in Command(m1, 'restore', '--yes', '--from-disk').wait()
    assert value(c) == 'old' and value(c, 'lock') == 'holder'


@pytest.mark.nightly
def test_a_repeated_command_keeps_its_point(t):
    c = with_backup(t)
    m1, m2, m3 = c.members
    time.sleep(4)
    before_accident = time.time()
    time.sleep(3)
    c.ctl('put', 'k', 'accident')
    c.ctl('backup', 'wait')
    age_s = round(time.time() - before_accident)
    args = ['restore', '--yes', '--to', f'-{age_s}s']

    def interrupted(*command):
        run = Command(m1, *command)
        out = run.expect(REJOIN).string
        run.kill()
        return out

    point = re.search(r'Verified the backup: (revision 2 of \S+),', interrupted(*args))[1]
    time.sleep(age_s + 3)
    assert f'this replaces {point}' in Command(m1, 'restore', '--to', '3', stdin='no\n').wait(1)
    run = Command(m1, *args)
    assert f'Continuing with {point}' in run.expect(REJOIN).string

    # m3 takes part, but never joins, so the committed marker stays.
    m3.stop()
    m3.env['GOFAIL_FAILPOINTS'] = 'joinAfterAdmission=panic'
    m3.start()
    run.rejoin([m2, m3]).expect('Waiting for the vote')
    run.kill()
    m3.process.wait(2 * HANG_S)
    out = Command(m1, *args).wait(1)
    assert point in out and '--resume or --resume=false' in out and 'is running' not in out, out
    assert 'no restore with these arguments' in Command(m1, 'restore', '--yes', '--resume', 'snapshot.db').wait(1)
    assert 'no restore with these arguments' in Command(m1, *args, '--resume', '--drop-leases').wait(1)
    assert 'Reading the backup' in Command(m1, 'restore', '--resume=false', *args[2:]).wait(1)
    run = Command(m1, *args, '--resume')
    run.expect('Resuming the restore')
    del m3.env['GOFAIL_FAILPOINTS']
    m3.start()
    assert 'with the voters m1, m2, m3' in run.wait() and value(c) == 'old'


@pytest.mark.nightly
@pytest.mark.parametrize('request_line', ['GET .*list-type', 'GET [^?]*/log/', 'PUT'], ids=['list', 'download', 'reserve'])
def test_an_outage_after_the_fence_is_retried(t, request_line):
    s3 = TinyS3(t)
    c = bootstrapped(t, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    m1, *others = c.members
    c.ctl('backup', 'wait')
    run = Command(m1, 'restore', '--yes', '--allow-older', '--to', 'latest')
    run.expect(REJOIN)
    c.wait(others).ctl('put', 'k', 'last', members=others)
    c.ctl('backup', 'wait', members=others)
    s3.reject = lambda h, body: re.match(request_line, h.requestline) and (503, b'')
    run.rejoin(others).expect('Retrying: .*503.*restore --cancel')
    s3.reject = lambda h, body: None
    run.wait()
    assert value(c) == 'last'


def test_leases(t):
    c = bootstrapped(t, 1)
    m, lease = c.members[0], c.ctl('lease', 'grant', '600')[0].split()[1]
    for line in ('put lock first', f'put lock holder --lease={lease}', f'put k leased --lease={lease}', 'put k kept',
                 f'put gone 1 --lease={lease}', 'del gone', f'put member 1 --lease={lease}', 'snapshot save snapshot.db'):
        c.ctl(*line.split())
    assert '2 keys have leases' in Command(m, 'restore', '--dry-run', 'snapshot.db').wait()
    assert 'their 2 keys will be omitted' in Command(m, 'restore', '--yes', '--drop-leases', 'snapshot.db').wait()
    assert value(c) == 'kept' and c.json('get', '', '--prefix')['count'] == 1 and 'found 0 leases' in c.ctl('lease', 'list')[0]
    assert c.json('get', 'k')['header']['revision'] == 2_000_000_000


def test_clone_from_another_backup(t):
    certificate, key = key_pair(t, 'backup', ['rsa:2048'])
    source = with_backup(t, 1, CAIRN_BACKUP_ENCRYPT_TO=str(certificate))
    url, part = source.members[0].env['CAIRN_BACKUP_TO'], t.part('clone')
    before = os.listdir(url.removeprefix('file://'))
    clone = JoinCluster(part, 1)
    m = clone.members[0]
    m.env = {'CAIRN_BACKUP_TO': repository(part)[1]}
    until('the clone waits', m.start().readiness)
    args = ['--yes', url, '--backup-key=-']
    refused(m, 'would upload its data unencrypted', *args, stdin=key)
    refused(m, '--backup-auth-key-file', *args, '--allow-plaintext', stdin=key)
    out = Command(m, 'restore', *args, '--allow-plaintext', f'--backup-auth-key-file={source.dir}/member/backup-auth.key', stdin=key).wait()
    assert 'The restore needs m1.' in out and 'continues on timeline 1' in out, out
    assert value(clone) == value(source) == 'old' and os.listdir(url.removeprefix('file://')) == before


def overwrite(path, offset, data):
    with open(path, 'r+b') as file:
        file.seek(offset)
        file.write(data)


def wal(m):
    return next(m.data_dir.glob('member/wal/*.wal'))


DAMAGE = {
    'wal_record': lambda m: overwrite(wal(m), wal(m).read_bytes().index(b'old'), b'bad'),
    'wal_start': lambda m: overwrite(wal(m), 0, b'x' * 100),
    'wal_empty': lambda m: os.truncate(wal(m), 0),
    'wal_missing': lambda m: shutil.rmtree(wal(m).parent),
    'meta_pages': lambda m: overwrite(db(m), 0, b'x' * 8192),
    'data_pages': lambda m: overwrite(db(m), 8192, bytes(1 << 20)),
    'truncated': lambda m: os.truncate(db(m), 8192),
}


def await_unusable(m):
    until('the server reports its data', lambda: not m.is_running() or m.readiness().startswith('[-]data failed: '), details=m.log)
    assert m.is_running(), m.log()[-2000:]


@pytest.mark.parametrize('damage', [name if name == 'wal_record' else pytest.param(name, marks=pytest.mark.nightly) for name in DAMAGE])
def test_a_server_with_unusable_data_stays_up(t, damage):
    c = bootstrapped(t, 1)
    m = c.members[0]
    c.ctl('put', 'k', 'new')
    m.stop()
    DAMAGE[damage](m)
    await_unusable(m.start())
    assert [m.get(path)[0] for path in ('/livez', '/readyz', '/health')] == [200, 503, 503]
    assert await_findings(c.ctl, 'data_unusable')[0] == 2
    assert 'is unusable' in c.ctl('bootstrap', ok=False)[1]
    assert 'The old data is in' in Command(m, 'restore', '--yes', 'snapshot.db').wait()
    assert value(c) == 'old' and m.is_running()


@pytest.mark.nightly
def test_a_server_with_unusable_data_recovers_with_its_cluster(t):
    c = bootstrapped(t)
    m1, m2, m3 = c.members
    for m in c.members:
        m.stop()
    DAMAGE['truncated'](m1)
    await_unusable(m1.start())
    m2.start()
    m3.start()
    assert value(c) == 'old' and 'replaced the corrupt database' in m1.log()

    before = c.listed()
    m2.stop()
    DAMAGE['wal_record'](m2)
    await_unusable(m2.start())
    m2.data_dir.rename(t.dir / 'aside')
    c.wait_replaced(m2, before)


@pytest.mark.nightly
def test_a_member_that_fails_on_its_data_stays_up(t):
    c = bootstrapped(t)
    m = next(m for m in c.members if m is not c.leader())
    m.stop()
    shutil.copytree(m.data_dir, t.dir / 'earlier')
    c.wait([m.start()])
    m.ctl('put', 'k', 'new')
    m.wipe()
    (t.dir / 'earlier').rename(m.data_dir)
    await_unusable(m.start())
    assert 'rolled back' in m.log()
    m.process.send_signal(signal.SIGHUP)
    m.process.terminate()
    assert m.process.wait(HANG_S) == -signal.SIGTERM


@pytest.mark.nightly
def test_damage_below_a_running_survivor(t):
    c = bootstrapped(t)
    m, *others = c.members
    for other in others:
        other.kill()
    args = ['--yes', '--without=m2,m3', '--excluded-are-off']
    for damage in ('wal_record', 'wal_start'):
        DAMAGE[damage](m)
        refused(m, 'Do not stop this member', '--from-disk', *args)
    assert 'at revision 2000000000' in Command(m, 'restore', 'snapshot.db', *args).wait()

    m.stop()
    (m.data_dir / 'restore.marker').touch()
    await_unusable(m.start())
    db(m).unlink()
    (m.data_dir / 'restore.marker').unlink()
    assert 'at revision 4000000000' in Command(m, 'restore', 'snapshot.db', *args).wait()


@pytest.mark.nightly
def test_a_disk_fills_after_the_fence(t):
    c = bootstrapped(t)
    m1, m2, m3 = c.members
    m3.wipe().data_dir.mkdir()
    m3.command = on_own_disk(m3, 400)
    run = Command(m1, 'restore', '--yes', 'snapshot.db')
    run.expect(REJOIN)
    m2.stop()
    m3.start().wait_for_log('waits for the restore')
    filler = f'/proc/{m3.process.pid}/root{m3.data_dir}/filler'
    t.run(['cp', '/dev/zero', filler], ok=False)
    m2.start()
    run.rejoin([m2]).expect('The disk of m3 is nearly full')
    m3.wait_for_log('cannot write')
    os.unlink(filler)
    assert 'with the voters m1, m2, m3' in run.wait()


@pytest.mark.parametrize('call', ['fsync', 'rename'])
def test_the_command_runs_while_its_server_starts(t, call):
    """Both probe the data directory. The server is paused inside its probe, after this system call."""
    c = bootstrapped(t, 1)
    m, trace = c.members[0].wipe(), t.dir / 'trace'
    command = m.command
    m.command = lambda: ['strace', '-Df', '-o', trace, '-P', m.data_dir / '.touch.tmp',
                         f'--inject=/^{call}:signal=SIGSTOP:when=1', *command()]
    m.start()
    until('the pause', lambda: trace.exists() and 'stopped by SIGSTOP' in trace.read_text(), details=m.log)
    restore = Command(m, 'restore', '--yes', 'snapshot.db')
    until('the probe of the command', (m.data_dir / 'restore.lock').exists, details=restore.details)
    m.process.send_signal(signal.SIGCONT)
    until('the restore', lambda: restore.process.poll() is not None or not m.is_running(), details=restore.details)
    assert m.is_running(), m.log()[-1000:]
    restore.wait()
    assert value(c) == 'old'
