# SPDX-License-Identifier: Apache-2.0
"""Tests --standby-of with Cairn as the source. test/interop/standby_etcd_test.py has etcd as the source, and long runs."""
import json
import re
import subprocess
import time

import pytest

from backups import rfc3339
from cairn_test import free_port, until
from conditions import await_backup_problems, expect_cleared, expect_condition
from standby import ROOT_USER, Source, Standby, backup_findings, granted_ttl, restore_source, run_faults, value_of


def test_standby_is_a_read_only_copy(t):
    source = Source(t).create()
    caller = source.caller()
    seeded = caller.grant(2)
    caller.put(b'seeded', b'', lease=caller.grant(600))
    s = Standby(source, args=['--auto-compaction-mode=revision', '--auto-compaction-retention=1']).start()
    watch = subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', ROOT_USER, 'watch', 'leased', '--rev=1'],
                             stdout=subprocess.PIPE, text=True)
    t.processes.append(watch)
    lease = caller.grant(600)
    caller.put(b'leased', b'v', lease=lease)
    revision = s.assert_equal()[0]
    assert watch.stdout.readline() == 'PUT\n'
    assert s.json('get', '', '--prefix', '--consistency=s')['kvs'] == source.json('get', '', '--prefix')['kvs']
    assert granted_ttl(s, lease) == 600

    for command in (['put', 'a', '1'], ['del', 'leased'], ['compaction', '2'], ['lease', 'grant', '5'], ['user', 'add', 'a:b'],
                    ['lease', 'revoke', f'{lease:x}'], ['lease', 'keep-alive', '--once', f'{lease:x}'], ['auth', 'disable'],
                    ['member', 'add', 'x', '--learner', '--peer-urls=http://127.0.0.1:1']):
        error = s.ctl(*command, ok=False)[1]
        assert f'read-only standby; send writes to its source, {s.urls}' in error, (command, error)
    for command in (['defrag'], ['endpoint', 'health'], ['member', 'list'], ['snapshot', 'save', 'copy.db']):
        s.ctl(*command)
    assert s.get('/readyz')[0] == 200
    expect_condition(s, 'standby')
    chained = t.server(name='chained', args=[f'--standby-of={s.url}', '--standby-user=root', '--standby-password=root'])
    chained.start()
    until('a standby of the standby follows', lambda: chained.ctl('get', 'leased', ROOT_USER, ok=False)[0] == 'leased\nv\n')

    until('the lease has expired on the source', lambda: f'{seeded:x}' not in source.ctl('lease', 'list')[0])
    time.sleep(2)
    assert source.revision() == s.revision() == revision
    source.ctl('lease', 'revoke', f'{lease:x}')
    s.assert_equal()
    assert f'{lease:x}' not in s.ctl('lease', 'list')[0]

    # The directory remains a standby without the flag.
    s.stop()
    s.args, s.env = [], {}
    assert s.urls in s.start().ctl('put', 'a', '1', ok=False)[1]
    assert 'use --consistency=s' in s.ctl('get', 'a', ok=False)[1]
    assert 'without --standby-of' in str(expect_condition(s, 'standby_not_following'))


@pytest.mark.nightly
def test_faults(t):
    s = Standby(Source(t, size=3).create(), has_backup=True).start()
    run_faults(s, 1, seed=1)
    s.ctl('backup', 'wait')


@pytest.mark.nightly
def test_backup_tells_what_the_source_had(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, has_backup=True).start()
    source.ctl('put', 'a', 'before')
    s.catch_up()
    s.ctl('backup', 'wait')
    assert backup_findings(s) == (set(), 0)
    time.sleep(3)
    before = time.time()
    time.sleep(3)

    source.cut()
    source.ctl('put', 'a', 'during')
    expect_condition(s, 'standby_not_following')
    during = time.time()
    await_backup_problems(s.ctl, 'standby-not-following')
    findings, rc = backup_findings(s)
    assert findings == {'standby-not-following'} and rc == 1
    waiting = subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'backup', 'wait'])
    t.processes.append(waiting)
    time.sleep(3)
    assert waiting.poll() != 0
    source.cut(False)
    expect_cleared(s, 'standby_not_following')
    until('the backup is green', lambda: backup_findings(s)[1] == 0)
    s.ctl('backup', 'wait')

    assert value_of(s.restore('before', f'--to={rfc3339(before)}').start(), 'a') == 'before'
    assert value_of(s.restore('latest').start(), 'a') == 'during'
    with pytest.raises(AssertionError, match='does not record the state at'):
        s.restore('during', f'--to={rfc3339(during)}')


@pytest.mark.nightly
@pytest.mark.parametrize('is_killed', [False, True])
def test_last_revisions_are_uploaded_without_the_source(t, is_killed):
    source = Source(t, has_auth=False).create()
    s = Standby(source, has_backup=True, args=['--backup-interval=8s']).start()
    s.catch_up()
    s.ctl('backup', 'wait')
    source.ctl('put', 'a', 'last')
    revision = s.catch_up()
    source.members[0].kill()
    if is_killed:
        s.kill()
        s.start()
    until('the revision is uploaded', lambda: re.search(rf'^cairn_backup_revision.* {revision}$', s.get('/metrics')[1], re.M))
    assert value_of(s.restore('restored').start(), 'a') == 'last'
    until('the backup is not green', lambda: 'standby-not-following' in backup_findings(s)[0])


@pytest.mark.nightly
@pytest.mark.parametrize('writes, flags, reason', [
    (0, [], 'the source was restored: it has revision 2'),
    (2, [], 'its revision 4 differs'),
    (5, [], 'its revision 4 differs'),
    (5, ['--initial-cluster-token=other'], 'the source was replaced')], ids=['behind', 'level', 'ahead', 'replaced'])
def test_restored_source_is_not_followed(t, writes, flags, reason):
    source = Source(t, has_auth=False).create()
    source.ctl('put', 'a', '0')
    source.ctl('snapshot', 'save', 'old.db')
    s = Standby(source, has_backup=True).start()
    for value in 'xy':
        source.ctl('put', 'a', value)
    s.catch_up()
    s.ctl('backup', 'wait')
    s.stop()
    restore_source(source, *flags)
    for _ in range(writes):
        source.ctl('put', 'a', 'z')
    for _ in range(2):  # also after a restart
        s.start()
        until(reason, lambda: reason in s.ctl('doctor', '-w', 'json', ok=False)[0])
        if 'replaced' not in reason:
            expect_condition(s, 'standby_stopped')
        assert value_of(s, 'a') == 'y' and s.revision() == 4 and backup_findings(s)[1] == 1
        s.stop()

    # The advice.
    if 'replaced' in reason:
        assert 'belongs to another cluster' in s.start().ctl('standby', 'reseed', ok=False)[1]
        s = Standby(source, has_backup=True, name='new').start()
    else:
        s.start().ctl('standby', 'reseed')
    s.assert_equal()
    s.ctl('backup', 'wait')
    assert value_of(s.restore('latest').start(), 'a') == value_of(source, 'a')


def test_compaction_at_the_newest_revision(t):
    source = Source(t).create()
    s = Standby(source).start()
    source.ctl('put', '~', '1')
    source.ctl('compaction', str(s.catch_up()), '--physical')
    s.kill()
    s.start().assert_equal()
    source.ctl('del', '~')
    source.ctl('compaction', str(s.catch_up()), '--physical')
    s.kill()
    s.start().assert_equal()
    assert s.old_directories() == []


def test_restored_source_that_compacted_at_the_newest_revision(t):
    source = Source(t, has_auth=False).create()
    source.ctl('snapshot', 'save', 'old.db')
    s = Standby(source).start()
    source.ctl('put', 'a', 'old')
    revision = s.catch_up()
    s.stop()
    restore_source(source)
    source.ctl('put', 'a', 'new')
    source.ctl('compaction', str(revision), '--physical')
    source.ctl('put', 'b', 'new')
    assert 'was restored' in str(expect_condition(s.start(), 'standby_stopped')) and s.revision() == revision


def test_backup_keeps_the_version_of_the_source(t):
    source = Source(t, has_auth=False, args=['--compatibility-version=3.6']).create()
    assert 'Remove --compatibility-version' in Standby(source, args=['--compatibility-version=3.7']).refusal()
    s = Standby(source)
    s.binary = str(t.bin('etcd'))  # an ordinary member would upgrade itself under this name
    s.start().assert_equal()
    assert s.ctl('upgrade', 'finish', ok=False)[2] != 0 and 'upgrade finish' not in s.ctl('doctor', '-w', 'json', ok=False)[0]
    control = t.server(name='control', binary=s.binary, args=['--compatibility-version=3.6']).start()
    control.stop()
    control.args = []
    control.start().until('the ordinary member upgrades', lambda: json.loads(control.get('/version')[1])['storage'] == '3.7.0')
    assert json.loads(s.get('/version')[1])['storage'] == '3.6.0'
    s.stop()
    s.args += ['--compatibility-version=3.7']
    assert 'Remove --compatibility-version' in s.refusal()


@pytest.mark.nightly
def test_changed_password_is_reported(t):
    source = Source(t).create()
    s = Standby(source).start()
    s.catch_up()
    source.ctl('user', 'passwd', 'root', '--interactive=false', input='other\n')
    assert 'CAIRN_STANDBY_PASSWORD' in str(expect_condition(s, 'standby_not_following'))
    assert 'serves no keys' in s.ctl('get', 'a', '--consistency=s', ok=False)[1]
    source.ctl('user', 'passwd', 'root', '--interactive=false', input='root\n')
    until('a verification', lambda: s.ctl('standby', 'verify', ok=False)[2] == 0)
    s.assert_equal()


def test_quota_applies_only_after_a_promotion(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, args=['--quota-backend-bytes=2000000']).start()
    source.caller().fill(b'/big/', 15000, b'v' * 200)
    s.assert_equal()
    expect_condition(s, 'standby_quota_low')
    for m in source.members:
        m.kill()
    refusal = s.ctl('standby', 'promote', '--force', '--yes', ok=False)[1]
    s.stop()
    s.args.append(next(word for word in refusal.split() if word.startswith('--quota-backend-bytes=')))
    s.start()
    s.ctl('standby', 'promote', '--force', '--yes')
    s.ctl('put', 'a', '1')


@pytest.mark.nightly
def test_refusals_change_nothing(t):
    source = Source(t).create()
    source.caller().add_user('alice')
    revision = source.revision()

    def refused(text, *args, password='root'):
        s = Standby(source, args=list(args))
        s.env = {'CAIRN_STANDBY_PASSWORD': password}
        assert text in s.refusal() and not list(s.data_dir.glob('*')), s.log()[-1000:]

    refused('authentication failed', password='wrong')
    refused('needs a user with the root role', '--standby-user=alice', password='alice')
    refused('needs a user with the root role', '--standby-user=', password='')
    refused('certificate', f'--standby-cacert={source.certs}/peer-ca.crt')
    refused('connection refused', f'--standby-of=https://127.0.0.1:{free_port()}')
    refused('remove --wal-dir', f'--wal-dir={t.dir}/wal')
    refused('a URL contains credentials', '--standby-of=https://root:secret@127.0.0.1:1')
    assert 'secret' not in ''.join(path.read_text() for path in t.dir.glob('standby-*.log'))

    member = t.server(name='standby').start()
    member.ctl('put', 'own', '1')
    member.stop()
    assert 'is not a standby, and is never replaced' in Standby(source).refusal()
    assert value_of(member.start(), 'own') == '1' and source.revision() == revision
