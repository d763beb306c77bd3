# SPDX-License-Identifier: Apache-2.0
"""Tests the promotion and the reseed of a standby, with Cairn as the source."""
import re
import shutil
import signal
import subprocess
import time

import pytest

from cairn_test import HANG_S, Server, until
from conditions import active_conditions, expect_condition
from standby import AUTOMATIC, ROOT_USER, Load, Source, Standby, backup_findings, granted_ttl, hash_of, restore_source, short_leases_remain, value_of


def test_planned(t):
    source = Source(t).create()
    s = Standby(source, has_backup=True).start()
    (s.data_dir / 'member/cairn/quota').write_text('{"quota":3221225472,"flag":0}\n')  # as 0.4.0 stored it
    with Load(source, seed=1):
        assert 'the source still takes writes' in s.ctl('standby', 'promote', ok=False)[1]
    assert 'read-only standby' in s.ctl('put', 'a', '1', ok=False)[1]
    s.ctl('backup', 'wait')

    lease = source.caller().grant(700)
    source.caller().add_user('alice', (2, b'a', b'b'))
    source.ctl('put', 'a', 'last')
    pid = s.process.pid
    until('the short leases have expired', lambda: not short_leases_remain(source))
    s.ctl('standby', 'promote')
    status = s.status()
    assert (status['promoted'], status['last_revision'], status['start_revision']) == (True, source.revision(), 0)
    assert hash_of(s) == source.hashes()[0] and granted_ttl(s, lease) == 700
    assert s.process.poll() is None and s.process.pid == pid and len(s.old_directories()) == 1
    assert s.json('endpoint', 'status')[0]['Status']['dbSizeQuota'] == 3 << 30
    until('the conditions of a standby are cleared', lambda: not any(name.startswith('standby') for name in active_conditions(s)))
    Server.ctl(s, 'put', 'a', 'promoted', '--user=alice:alice')
    assert 'tolerates no failure' in s.ctl('standby', 'promote')[0]

    # The leftover flag has no effect, and the backup continues on a child timeline.
    source.ctl('put', 'a', 'source')
    s.kill()
    s.start().ctl('put', 'b', '1')
    s.ctl('backup', 'wait')
    assert value_of(s, 'a') == 'promoted' and 'ignores --standby-of' in s.log()
    assert backup_findings(s) == (set(), 0)
    assert value_of(s.restore('restored').start(), 'a', ROOT_USER) == 'promoted'


@pytest.mark.nightly
def test_forced(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, has_backup=True).start()
    source.ctl('put', 'a', 'kept')
    source.ctl('put', 'leased', 'v', f'--lease={source.caller().grant(10):x}')
    source.caller().put(b'lock', b'', lease=(ended := source.caller().grant(600)))
    until('the TTL has arrived', lambda: granted_ttl(s, ended) == 600)
    source.ctl('lease', 'revoke', f'{ended:x}')
    revision = s.catch_up()
    s.ctl('backup', 'wait')
    source.cut()
    source.ctl('put', 'a', 'lost')
    source.members[0].kill()
    assert 'add --force' in s.ctl('standby', 'promote', ok=False)[1]
    assert 'not confirmed' in s.ctl('standby', 'promote', '--force', input='y\n', ok=False)[1] and not s.status()['promoted']

    out, err, _ = s.ctl('standby', 'promote', '--force', input='promote\n')
    last = s.status()['last_revision']
    assert last >= revision and f'after revision {last}' in err and f'source is {last}.' in out, (out, err)
    assert s.revision() >= 2_000_000_000 and value_of(s, 'a') == 'kept' and granted_ttl(s, ended) == 0
    assert 'compacted' in s.ctl('watch', 'a', f'--rev={revision + 2}', ok=False)[1]
    s.ctl('lease', 'grant', '5')
    s.ctl('put', 'a', 'new')
    s.ctl('backup', 'wait')
    assert backup_findings(s) == (set(), 0) and value_of(s.restore('restored').start(), 'a') == 'new'

    other = t.server(name='other')
    peer = f'http://127.0.0.1:{other.peer_port}'
    s.ctl('member', 'add', 'other', '--learner', f'--peer-urls={peer}')
    other.args = ['--initial-cluster-state=existing', f'--initial-cluster=standby=http://127.0.0.1:{s.peer_port},other={peer}']
    other.start(wait=False)
    until('the learner has the data', lambda: other.ctl('get', 'a', '--consistency=s', ok=False)[0] == 'a\nnew\n')


def test_failed_promotion_resumes_following(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source).start()
    s.catch_up()
    (s.data_dir / 'member.new/foreign').mkdir(parents=True)
    assert 'unexpected file foreign' in s.ctl('standby', 'promote', '--force', '--yes', ok=False)[1]
    s.assert_equal()


def promotion_start(s):
    return subprocess.Popen([s.t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'standby', 'promote'], stderr=subprocess.PIPE, text=True)


@pytest.mark.nightly
def test_planned_refuses_writes_without_a_revision(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source).start()
    caller = source.caller()
    t.processes.append(promotion := promotion_start(s))
    while promotion.poll() is None:
        caller.grant(600)
        time.sleep(0.002)
    assert 'its leases or users changed' in promotion.stderr.read()


@pytest.mark.nightly
def test_force_takes_over_and_keeps_the_parent_timeline(t):
    """The member in between has no timeline, and --initial-cluster no longer matches the peer URL."""
    source = Source(t, has_auth=False).create()
    s = Standby(source, has_backup=True).start()
    source.ctl('put', 'a', 'old')
    s.catch_up()
    s.ctl('backup', 'wait')
    fall_behind(source, s, 'new')
    s.repository.rename(t.dir / 'away')
    s.args += [AUTOMATIC, '--initial-advertise-peer-urls=http://127.0.0.1:1']
    s.start(wait=False).catch_up()
    t.processes.append(promotion_start(s))
    until('the planned promotion runs', lambda: s.status().get('promotion_stage'))
    source.cut()
    s.ctl('standby', 'promote', '--force', '--yes')
    (t.dir / 'away').rename(s.repository)
    s.ctl('backup', 'wait')
    until('the backup is green', lambda: backup_findings(s) == (set(), 0))
    assert value_of(s.restore('restored').start(), 'a') == 'new' and '127.0.0.1:1,' in s.ctl('member', 'list')[0]


def fall_behind(source, s, value):
    s.stop()
    source.ctl('put', 'a', 'skipped')
    source.ctl('put', 'a', value)
    source.ctl('compaction', str(source.revision()))


@pytest.mark.nightly
def test_reseed(t):
    source = Source(t).create()
    s = Standby(source, has_backup=True).start()
    source.ctl('put', 'a', 'old')
    revision = s.catch_up()
    s.ctl('backup', 'wait')

    # It serves the old state until it can reseed.
    fall_behind(source, s, 'new')
    (s.data_dir / 'member.new/foreign').mkdir(parents=True)
    s.start()
    assert 'it needs `cairnctl standby reseed`' in str(expect_condition(s, 'standby_stopped')) and source.snapshots() == 1
    assert 'not reseeded: unexpected file' in s.ctl('standby', 'reseed', ok=False)[1] and value_of(s, 'a') == 'old'
    (s.data_dir / 'member.new/foreign').rmdir()
    s.ctl('standby', 'reseed')
    s.assert_equal()
    s.ctl('backup', 'wait')
    assert s.old_directories() == [f'member.old-{revision}'] and backup_findings(s) == (set(), 0)
    assert value_of(s.restore('latest').start(), 'a', ROOT_USER) == 'new'
    assert value_of(s.restore('before', '--timeline=1').start(), 'a', ROOT_USER) == 'old'

    (s.data_dir / 'member.old-mine').mkdir()
    revision = s.revision()
    fall_behind(source, s, 'second')
    shutil.rmtree(next(s.repository.glob('0002-*/image')))
    with pytest.raises(AssertionError, match='use --timeline 1'):
        s.restore('without-base')
    s.start().ctl('standby', 'reseed')
    assert s.old_directories() == [f'member.old-{revision}', 'member.old-mine'] and value_of(s, 'a') == 'second'


@pytest.mark.nightly
@pytest.mark.parametrize('is_promoted', [False, True], ids=['reseeded', 'promoted'])
def test_source_restored_with_a_revision_bump(t, is_promoted):
    source = Source(t, has_auth=False).create()
    source.ctl('snapshot', 'save', 'old.db')
    s = Standby(source, args=[AUTOMATIC]).start()
    source.ctl('put', 'a', 'old')
    revision = s.catch_up()
    s.stop()
    restore_source(source, '--bump-revision=5000000000', '--mark-compacted')
    if not is_promoted:
        s.start(wait=False).assert_equal()
        assert value_of(s, 'a') == '' and s.old_directories() == [f'member.old-{revision}']
        return
    (s.data_dir / 'member/snap/tmp.source/file').mkdir(parents=True)
    s.start()
    until('the reseed has failed', lambda: 'the reseed failed' in s.status()['problem'])
    source.members[0].kill()
    s.stop()
    s.start().ctl('standby', 'promote', '--force', '--yes')
    assert value_of(s, 'a') == 'old' and s.revision() > 6_000_000_000


@pytest.mark.nightly
def test_planned_while_keys_expire(t):
    source = Source(t, has_auth=False).create()
    caller = source.caller()
    for ttl_s in range(2, 120):
        caller.put(b'%d' % ttl_s, b'', lease=caller.grant(ttl_s))
    s = Standby(source).start()
    before = s.catch_up()
    assert s.json('standby', 'promote')['last_revision'] > before


def test_signal_during_the_switch(t):
    s = Standby(Source(t, has_auth=False).create()).start()
    for switches, delay_ms in enumerate(range(0, 24, 3)):
        t.processes.append(command := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'standby', 'reseed']))
        end = time.monotonic() + HANG_S
        while s.log().count('restarting with the reseeded data') == switches:
            assert time.monotonic() < end
            time.sleep(0.001)
        time.sleep(delay_ms / 1000)
        assert s.stop() == -signal.SIGTERM
        command.kill()
        s.start()


@pytest.mark.nightly
def test_gap_is_closed_without_the_source(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, has_backup=True).start()
    s.catch_up()
    s.ctl('backup', 'wait')
    s.stop()
    for value in ('skipped', 'compacted', 'last'):
        source.ctl('put', 'a', value)
    s.args += ['--backup-to=']
    source.ctl('compaction', str(s.start().catch_up()))
    s.assert_equal()
    s.stop()
    source.members[0].kill()
    s.args.pop()
    s.start()
    until('the gap is closed', lambda: s.ctl('backup', 'get', 'point.db', f'--to={s.revision()}', ok=False)[2] == 0)
    assert value_of(s.restore('latest').start(), 'a') == 'last' and backup_findings(s)[1] == 1
    time.sleep(3)
    assert s.ctl('backup', 'get', 'unknown.db', '--to=-1s', ok=False)[2] != 0


@pytest.mark.nightly
def test_full_disk(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source)
    s.data_dir.mkdir()
    if t.run(['mount', '-t', 'tmpfs', '-o', 'size=600m,mode=700', 'tmpfs', str(s.data_dir)], ok=False)[2] != 0:
        pytest.skip('cannot mount a tmpfs')
    t.at_end.append(lambda: t.run(['umount', '-l', str(s.data_dir)]))
    s.start().ctl('standby', 'reseed')
    t.run(['sh', '-c', f'cat /dev/zero > {s.data_dir / s.old_directories()[0]}/filler'], ok=False)
    source.caller().fill(b'/big/', 3000, b'v' * 5000)
    # The text depends on whether a write or the periodic check finds the full disk first.
    is_full = re.compile('its disk is full|the disk of this member is full').search
    until('it has stopped fetching', lambda: source.ctl('put', 'a', '1') and is_full(s.status()['problem']), details=s.status)
    source.members[0].kill()
    s.ctl('standby', 'promote', '--force', '--yes')
    s.ctl('put', 'a', 'promoted')
