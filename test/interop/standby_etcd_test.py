"""Tests --standby-of with real etcd as the source. `pytest -s` prints the faults and the hashes."""
import concurrent.futures
import json

import pytest

from cairn_test import until
from standby import ROOT_USER, Source, Standby, change_twice, check_state_follows, hash_of, run_faults, value_of


def follow(t, version, secs, keys):
    etcd = None if version == 'cairn' else str(t.reference(version)['etcd'])
    source = Source(t, size=3, binary=etcd).create()
    source.caller().fill(b'/seeded/', 1000)
    s = Standby(source, has_backup=True).start()
    summary = run_faults(s, secs, seed=version)

    # One large revision, which a crash interrupts.
    source.caller().fill(b'/registry/pods/a-namespace-with-a-long-name/pod-', keys)
    s.catch_up()
    # On a busy machine, the delete outlasts etcd's request timeout.
    until('the keys are deleted', lambda: source.ctl('del', '/registry/pods/', '--prefix', ok=False)[2] == 0)
    s.kill()
    revision = s.start().assert_equal()[0]

    s.ctl('backup', 'wait')
    programs = t.reference('3.7' if version == 'cairn' else version)
    restored = s.restore('restored', utl=programs['etcdutl'])
    restored.binary = str(programs['etcd'])
    source.ctl('compaction', str(revision), '--physical', '--command-timeout=5m')  # as a recovery point is
    hashed, = source.hashes([source.members[0]])
    assert source.revision() == revision and hash_of(restored.start(), ROOT_USER) == hashed
    s.assert_equal()
    print(f'{version}: {summary}; {keys} keys deleted; the source and the backup restored into etcd have the hash {hashed[0]} '
          f'at revision {revision}')


@pytest.mark.nightly
def test_follows_etcd(t):
    follow(t, '3.7', 1, 40_000)


@pytest.mark.parametrize('version', ['3.5', '3.7', 'cairn'])
def test_long_run(t, version):
    follow(t, version, 200, 200_000)


VERSIONS = ['3.5', '3.6', pytest.param('3.7', marks=pytest.mark.nightly)]


@pytest.mark.parametrize('version', VERSIONS)
def test_state_follows_and_switchover_and_back(t, version):
    etcd = str(t.reference(version)['etcd'])
    source = Source(t, size=3, binary=etcd).create()
    s = check_state_follows(source)
    source.ctl('compaction', str(s.catch_up() - 5))
    lease = source.caller().grant(800)
    source.ctl('put', 'last', '1')
    s.assert_equal()
    s.ctl('standby', 'promote')
    assert s.revision() == source.revision() and hash_of(s) == source.hashes()[0]
    for m in source.members:
        m.kill()
    s.ctl('put', 'on-cairn', '1')
    before = s.revision(), hash_of(s)

    s.stop()
    s.binary, s.args, s.env = etcd, [], {}
    s.start()
    assert (s.revision(), hash_of(s)) == before and value_of(s, 'last') == value_of(s, 'on-cairn') == '1'
    assert 'TTL(800s)' in s.ctl('lease', 'timetolive', f'{lease:x}')[0]
    s.ctl('put', 'on-etcd', '1')
    print(f'{version}: switched over and back at revision {before[0]} with the hash {before[1][0]}')


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_state_follows_by_itself(t, version):
    check_state_follows(Source(t, binary=str(t.reference(version)['etcd'])).create(), is_on_request=False)


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_reseed_and_forced_promotion(t, version):
    etcd = str(t.reference(version)['etcd'])
    source = Source(t, binary=etcd).create()
    s = Standby(source).start()
    s.stop()
    source.caller().fill(b'/new/', 1000)
    source.ctl('compaction', str(source.revision()))
    s.start().ctl('standby', 'reseed')
    s.assert_equal()
    source.members[0].kill()
    s.ctl('standby', 'promote', '--force', '--yes')
    s.stop()
    s.binary, s.args, s.env = etcd, [], {}
    assert len(s.start().json('get', '/new/', '--prefix')['kvs']) == 1000 and s.revision() == 2_000_000_000


def test_backlog_above_the_message_limit(t):
    source = Source(t, binary=str(t.reference('3.7')['etcd'])).create()
    s = Standby(source).start()
    s.stop()
    caller = source.caller()
    for i in range(120):
        caller.put(b'%d' % i, b'v' * 1_000_000)
    s.args += [f'--memory-limit={64 << 20}']
    s.start().assert_equal()
    s.assert_equal()
    assert s.peak_memory_mib() < 128


@pytest.mark.parametrize('version', ['3.5.16', '3.5', '3.6', pytest.param('3.7', marks=pytest.mark.ci)])
def test_resumes_at_a_compacted_revision(t, version):
    """The compaction removes one change of a key that the revision changed twice, which is not another history."""
    source = Source(t, binary=str(t.reference(version)['etcd'])).create()
    s = Standby(source).start()
    for change in (lambda: change_twice(source.caller(), b'~'), lambda: source.ctl('del', '~')):
        change()
        source.ctl('compaction', str(s.catch_up()), '--physical')
        s.kill()
        s.start().catch_up()
    source.ctl('put', 'a', '1')
    source.ctl('compaction', str(s.catch_up()))  # an earlier compaction would cancel a watch that etcd has not synced yet
    s.assert_equal()


def test_older_version_is_refused(t):
    s = Standby(Source(t, binary=str(t.reference('3.5.9')['etcd'])).create())
    assert 'runs etcd 3.5.9, but a standby needs a version from 3.5.16' in s.refusal() and not s.data_dir.exists()


@pytest.mark.ci
def test_undelete_into_a_busy_etcd(t):
    source = Source(t, binary=str(t.reference('3.7')['etcd']), has_auth=False).create()
    s = Standby(source, has_backup=True, args=['--backup-interval=4s']).start()
    for name in ('kube-system', 'prod'):
        source.ctl('put', f'/registry/namespaces/{name}', json.dumps({'metadata': {'uid': name}}))
    s.catch_up()
    s.ctl('backup', 'wait')
    source.ctl('del', '/registry/namespaces/prod')
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        undelete = pool.submit(source.ctl, 'undelete', f'file://{s.repository}', '--namespace=prod', '--apply')
        until('the command ends', lambda: source.ctl('put', 'busy', '1') and undelete.done())
    assert '1 applied' in undelete.result()[0]
