# SPDX-License-Identifier: Apache-2.0
"""Tests --compatibility-version: its sources, what a pinned member reports, and the data that it refuses.

test/interop/compat_pin_etcd_test.py has the cases that need real etcd.
"""
import contextlib
import json
import re
import subprocess

import pytest

import image
from cairn_test import HANG_S, free_port, until
from cluster import Cluster, Member
from process_faults import failpoint_request
from shell_restore import lose_all, refused, with_backup
from version_pin import VARIABLE, check_built_in_pin, files, pinned, versions, wait_for_versions, with_file

CHOICES = '3.5|3.6|3.7'


@pytest.mark.parametrize('program', ['cairn', 'etcd'])
@pytest.mark.parametrize('pin', ['3.5', '3.6', '3.7'])
def test_every_interface_reports_the_pin(t, program, pin):
    s = pinned(t.server(binary=t.bin(program)), pin).start()
    s.stop()
    s.start()
    wait_for_versions([s], pin, pin)
    version = json.loads(s.get('/version')[1])['etcdserver']
    assert s.json('endpoint', 'status')[0]['Status']['version'] == version
    metrics = s.get('/metrics')[1]
    assert re.findall(r'^etcd_server_version\{server_version="(.*)"\} 1$', metrics, re.M) == [version]
    assert re.findall(r'^etcd_cluster_version\{cluster_version="(.*)"\} 1$', metrics, re.M) == [pin]
    assert set(re.findall(r'"etcd-version":"([^"]*)"', s.log())) == {version}
    assert t.run([s.binary, '--version'], env=s.env)[0].startswith(f'etcd Version: {version}\n')
    assert t.run([s.binary, '--version', f'--compatibility-version={pin}'])[0].startswith(f'etcd Version: {version}\n')
    for tool in ('etcdctl', 'etcdutl'):
        assert t.run([t.bin(tool), 'version'], env=s.env)[0] == f'{tool} version: {version}\nAPI version: {pin}\n'


@pytest.mark.parametrize('line, env, pin', [
    ('compatibility-version: 3.6\n', {}, '3.6'),
    ('compatibility-version: "3.5"\n', {}, '3.5'),
    ('', {VARIABLE: '3.6'}, '3.6'),
    ('compatibility-version: 3.6\n', {VARIABLE: '3.6'}, '3.6'),
])
def test_pin_holds_with_a_configuration_file(t, line, env, pin):
    s = with_file(t.server(binary=t.bin('etcd')), line)
    s.env = env
    wait_for_versions([s.start()], pin, pin)
    assert t.run([*s.command(), '--version'], env=env)[0].startswith(f'etcd Version: {pin}.')


def test_built_in_pin_is_the_default(t):
    check_built_in_pin(t, {name: image.pinned_program(t.bin(name), '3.5') for name in image.PROGRAMS.values()})
    assert t.run(['./etcdctl', 'version'], env={VARIABLE: '3.6'})[0].endswith('API version: 3.6\n')
    etcd = t.dir / 'etcd'
    for s in (t.server(binary=etcd, name='flag', args=['--compatibility-version=3.6']),
              pinned(t.server(binary=etcd, name='variable'), '3.6'),
              with_file(t.server(binary=etcd, name='file'), 'compatibility-version: 3.6\n')):
        assert t.run([*s.command(), '--version'], env=s.env)[0].startswith('etcd Version: 3.6.')
        wait_for_versions([s.start()], '3.6', '3.6')
    assert CHOICES in pinned(s, '').failed_start()
    t.server(binary=etcd, name='old', args=[f'--{k}={v}' for k, v in OLD_SETTINGS.items()]).start()
    assert 'the v2 API is not supported' in t.server(binary=etcd, name='v2', args=['--enable-v2']).failed_start()
    assert 'the v2 proxy is not supported' in with_file(t.server(binary=etcd, name='proxy'), 'proxy: readonly\n').failed_start()


def test_pin_is_never_dropped_silently(t):
    for value in ('3.4', '3.8', '3.6.0', 'latest', ''):
        _, log, rc = t.run([t.bin('etcd'), f'--compatibility-version={value}'], ok=False)
        assert rc == 2 and CHOICES in log.splitlines()[0], log
        for s in (t.server(), with_file(t.server())):
            s.env = {VARIABLE: value}
            assert CHOICES in s.failed_start()
        for command in (['etcd', '--version'], ['etcdctl', 'version'], ['etcdutl', 'snapshot', 'restore', 'x']):
            _, log, rc = t.run([t.bin(command[0]), *command[1:]], env={VARIABLE: value}, ok=False)
            assert rc == 1 and CHOICES in log, log
        assert CHOICES in with_file(t.server(), f'compatibility-version: {value}\n').failed_start()
    s = with_file(t.server())
    s.args = ['--compatibility-version=3.6']
    assert 'cannot be used with a configuration file' in s.failed_start()
    assert 'sets compatibility-version to 3.5' in pinned(with_file(t.server(), 'compatibility-version: 3.5\n'), '3.6').failed_start()
    assert not s.data_dir.exists()


@pytest.mark.nightly
@pytest.mark.parametrize('is_in_wal_only', [False, True])
@pytest.mark.parametrize('first, second, advice', [
    ('3.7', '3.6', 'downgrade enable 3.6'),
    ('3.6', '3.5', 'downgrade enable 3.5'),
    ('3.5', '3.7', 'First run all members with the image or --compatibility-version for 3.6'),
])
def test_wrong_directory_is_refused_and_unchanged(t, first, second, advice, is_in_wal_only):
    s = pinned(t.server(binary=t.bin('etcd')), first).start()
    wait_for_versions([s], first, first)
    s.ctl('put', 'a', '1')
    s.stop()
    if is_in_wal_only:
        (s.data_dir / 'member/snap/db').unlink()
    before = files(s.data_dir)
    log = pinned(s, second).failed_start()
    assert f'pinned to {second}, but the data directory {s.data_dir} has version {first}' in log and advice in log, log
    assert files(s.data_dir) == before
    assert pinned(s, first).start().ctl('get', 'a')[0] == 'a\n1\n'


def test_uncommitted_upgrade_is_refused(t):
    """The only voter would commit the entry at its next start, and then be above its pin."""
    s = pinned(t.server(), '3.6').start()
    wait_for_versions([s], '3.6', '3.6')
    s.stop()
    port = free_port()
    s.env = {'GOFAIL_HTTP': f'127.0.0.1:{port}'}

    def crash_after_saving_the_entry():
        """Returns False if an earlier WAL write reached the failpoint first."""
        s.start()
        with contextlib.suppress(ConnectionError):  # the member may crash before it responds
            failpoint_request(port, 'PUT', '/raftAfterSave', 'panic')
        with subprocess.Popen([t.bin('cairnctl'), f'--endpoints=127.0.0.1:{s.client_port}', 'upgrade', 'finish']) as upgrade:
            try:
                assert s.process.wait(HANG_S) == 2
            finally:
                upgrade.kill()
        return any(b'3.7.0' in wal.read_bytes() for wal in s.data_dir.glob('member/wal/*.wal'))
    until('a crash with the version entry in the WAL', crash_after_saving_the_entry)
    before = files(s.data_dir)
    assert 'has version 3.7' in pinned(s, '3.6').failed_start()
    assert files(s.data_dir) == before


def add_learner(c, pin):
    m = pinned(Member(c, 'new'), pin)
    c.ctl('member', 'add', m.name, '--learner', f'--peer-urls={m.peer_url}')
    m.initial = ('existing', f'{c.initial_cluster()},{m.name}={m.peer_url}')
    return m


@pytest.mark.parametrize('cluster_version, wrong, right', [('3.7', '3.6', '3.7'), ('3.5', '3.7', '3.6')])
def test_join_checks_the_pin(t, cluster_version, wrong, right):
    c = Cluster(t, size=1, args=[f'--compatibility-version={cluster_version}']).start()
    wait_for_versions(c.members, cluster_version, cluster_version)
    c.args = []
    m = add_learner(c, wrong)
    assert f'pinned to {wrong}, but the cluster has version {cluster_version}' in m.failed_start()
    assert not m.data_dir.exists()
    pinned(m, right).start().wait_listening()
    wait_for_versions([m], right, cluster_version)


def restart(c, m, pin):
    m.stop()
    pinned(m, pin).start()
    c.wait()


def is_downgrading(c):
    return any(s.get('downgradeInfo', {}).get('enabled') for s in c.status().values())


def test_upgrade_and_downgrade(t):
    """Follows "Pinned members" in docs/how-to/upgrade.md."""
    c = Cluster(t)
    for m in c.members:
        pinned(m, '3.6')
    m1, m2, m3 = c.start().members
    wait_for_versions(c.members, '3.6', '3.6')
    restart(c, m1, '3.7')
    _, log, rc = c.ctl('upgrade', 'finish', ok=False)
    assert rc != 0 and 'is pinned to 3.6, which keeps the cluster version at 3.6' in log, log
    assert [versions(m) for m in c.members] == [('3.7', '3.6'), ('3.6', '3.6'), ('3.6', '3.6')]
    restart(c, m2, '3.7')
    restart(c, m3, '3.7')
    wait_for_versions(c.members, '3.7', '3.7')

    c.ctl('downgrade', 'enable', '3.6')
    wait_for_versions(c.members, '3.7', '3.6')
    restart(c, m1, '3.7')
    assert versions(m1) == ('3.7', '3.6') and is_downgrading(c)
    c.ctl('downgrade', 'cancel')
    wait_for_versions(c.members, '3.7', '3.7')

    c.ctl('downgrade', 'enable', '3.6')
    wait_for_versions(c.members, '3.7', '3.6')
    for m in c.members:
        restart(c, m, '3.6')
    until('the downgrade ends', lambda: not is_downgrading(c))
    wait_for_versions(c.members, '3.6', '3.6')


@pytest.mark.parametrize('source', ['3.5', '3.6', '3.7'])
def test_restored_directory_starts_with_the_same_pin(t, source):
    s = pinned(t.server(), source).start()
    wait_for_versions([s], source, source)
    s.ctl('put', 'a', '1')
    s.ctl('snapshot', 'save', 'snapshot.db')
    for pin, tool in (('3.5', 'etcdctl'), ('3.6', 'etcdutl'), ('3.7', 'etcdutl')):
        new = pinned(t.server(binary=t.bin('etcd'), data_dir=t.dir / pin), pin)
        _, log, rc = t.run([t.bin(tool), 'snapshot', 'restore', 'snapshot.db', f'--data-dir={new.data_dir}'], env=new.env, ok=False)
        if (pin, source) == ('3.6', '3.7'):
            assert rc != 0 and f'pinned to {pin}, but the snapshot has version {source}' in log, log
            assert not new.data_dir.exists()
        else:
            assert rc == 0, log
            wait_for_versions([new.start()], pin, pin)
            assert new.ctl('get', 'a')[0] == 'a\n1\n'


def test_cairnctl_restore_checks_the_pin_first(t):
    c = with_backup(t, 1)
    wait_for_versions(c.members, '3.7', '3.7')
    c.ctl('backup', 'wait')
    c.members[0].env[VARIABLE] = '3.6'
    refused(lose_all(c).members[0], 'pinned to 3.6, but the backup has version 3.7', '--yes', '--to=latest')


OLD_SETTINGS = {'enable-v2': 'false', 'proxy': 'off', 'v2-deprecation': 'not-yet', 'discovery-fallback': 'proxy', 'discovery': '',
                'proxy-dial-timeout': '1000'}


def test_settings_of_etcd_3_5(t):
    """test/interop/old_flags_test.py compares all flags with the real programs."""
    s = t.server(binary=t.bin('etcd'), args=[*(f'--{k}={v}' for k, v in OLD_SETTINGS.items()), '--compatibility-version', '3.5'])
    s.start().stop()
    s.args, s.env = [], {VARIABLE: '3.5', **{f'ETCD_{k.upper().replace("-", "_")}': v for k, v in OLD_SETTINGS.items()}}
    s.start().stop()
    s.env |= {'ETCD_LOG_FORMAT': 'text', 'ETCD_DISCOVERY_TOKEN': 'abc'}  # which etcd 3.5 does not know
    s.env['ETCD_DISCOVERY'] = 'https://discovery.invalid/token'  # etcd ignores it once the member has data
    s.start().stop()
    for number, (setting, cause) in enumerate([('discovery: https://discovery.invalid/token', 'v2 discovery'),
                                               ('proxy: readonly', 'the v2 proxy')]):
        new = with_file(t.server(name=f'new{number}'), f'{setting}\ncompatibility-version: 3.5\n')
        assert f'{cause} is not supported' in new.failed_start()
    assert 'the v2 API is not supported' in pinned(t.server(name='v2', args=['--enable-v2']), '3.5').failed_start()
    assert t.run([t.bin('etcd'), '--enable-v2=false'], env={VARIABLE: '3.6'}, ok=False)[2] == 2


def test_variables_of_deployment_scripts_are_ignored(t):
    s = t.server(binary=t.bin('etcd'))
    s.env = {'ETCD_PKI_DIR': '/etc/ssl/etcd', 'ETCD_BACKUP_RETENTION': '7', 'ETCD_MEMORY_LIMIT': '512Mi', 'ETCD_BACKUP_KEEP': '7',
             'ETCD_BACKUP_INTERVAL': '24h', 'ETCD_COMPATIBILITY_VERSION': 'v3', 'CAIRN_MEMORY_LIMIT': str(1 << 30)}
    assert s.start().log().count('ignoring an environment variable with an invalid value') == 3
    assert 'no backup expires' in s.log()
    s.stop()
    s.env = {'CAIRN_MEMORY_LIMIT': '512Mi'}
    assert 'CAIRN_MEMORY_LIMIT' in s.failed_start()


def test_pins_two_versions_apart_do_not_stay_together(t):
    """The first leader sets the provisional version 3.0, because m3 is absent."""
    c = Cluster(t)
    m1, m2, m3 = c.members
    c.wait([pinned(m1, '3.5').start(), pinned(m2, '3.5').start()])
    wait_for_versions([m1], '3.5', '3.0')
    assert pinned(m3, '3.7').start().process.wait(HANG_S) == 1 and 'pinned to 3.7' in m3.log(), m3.log()[-2000:]
    wait_for_versions([m1, m2], '3.5', '3.5')


def test_failed_upgrade_raises_nothing(t):
    c = Cluster(t, size=2)
    m1, m2 = (pinned(m, '3.5') for m in c.members)
    wait_for_versions(c.start().members, '3.5', '3.5')
    restart(c, m1, '3.6')
    m2.stop()
    m2.env = {}
    c.wait([m2.start()])
    _, log, rc = c.ctl('upgrade', 'finish', ok=False)
    assert rc != 0 and 'add --to=3.6' in log and versions(m2) == ('3.5', '3.5'), log
    c.ctl('upgrade', 'finish', '--to=3.6')
    wait_for_versions(c.members, '3.6', '3.6')


@pytest.mark.nightly
def test_status_of_3_5_with_a_login_and_a_dead_endpoint(t):
    s = t.server(args=['--bcrypt-cost=4']).start()  # the login must fit into the timeout that the dead endpoint uses up
    for command in ('user add root:p', 'user grant-role root root', 'auth enable'):
        s.ctl(*command.split())
    out, log, rc = t.run([t.bin('etcdctl'), '--user=root:p', '--dial-timeout=10s', f'--endpoints={s.url},127.0.0.1:{free_port()}',
                          'endpoint', 'status'], env={VARIABLE: '3.5'}, ok=False)
    assert rc == 1 and out.startswith(s.url) and 'Failed to get the status of endpoint' in log, (out, log, rc)
