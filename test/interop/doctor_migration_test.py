"""Checks the migration verdict of `cairnctl doctor` against real etcd, and that doctor changes nothing."""
import json
import re

import pytest

from cairn_test import free_port, until
from cluster import Cluster
from conditions import doctor_entries
from v2_data import fill

SETTINGS = {('migration_settings_unverified', None)}  # in every report
VERSIONS = ['3.5', '3.6', pytest.param('3.7', marks=pytest.mark.ci)]
QUOTA = '--quota-backend-bytes=4294967296'


def start(t, version, size=1, args=(), is_tls=False):
    """Starts a cluster and waits until it has stopped writing its own Raft entries."""
    binary = t.bin('debian-etcd') if version == 'debian' else t.reference(version)['etcd']
    patient = ['--election-timeout=4000'] if size > 1 else []  # a spurious election would add a Raft entry
    c = Cluster(t, size=size, binary=binary, args=[*patient, *args], is_tls=is_tls).start()
    for m in c.members:
        until('the cluster version is set', lambda: re.search(r'enabled capabilities for version\D+3\.[4-9]', m.log()))
    return c


def state(c, members):
    """Returns the revision, the Raft index and the alarms of each member, and the member list."""
    def applied():
        status = list(c.status(members).values())
        return len(status) == len(members) and len({s['raftAppliedIndex'] for s in status}) == 1 and status

    status = until('the members have applied the same entries', applied)
    return ([(s['header']['revision'], s['raftIndex'], s.get('errors')) for s in status],
            c.json('member', 'list', members=members)['members'])


def doctor(c, *args, members=None, logins=0):
    """Returns (verdict, migration findings as (identifier, member), report). Asserts that doctor changed nothing.

    `logins` is the number of Raft entries that password logins add.
    """
    members = members or c.members
    before, listed = state(c, members)
    out, _, rc = c.ctl('doctor', '--migration', '-w', 'json', *args, members=members[:1], ok=False)
    assert state(c, members) == ([(revision, index + logins, errors) for revision, index, errors in before], listed)
    return summarize(out, rc)


def summarize(out, rc):
    report = json.loads(out)
    assert all(f['identifier'] in doctor_entries() for f in report['findings']), report
    verdict = report['migration']['verdict']
    assert rc != 0 or verdict == 'possible', report
    return verdict, {(f['identifier'], f.get('member')) for f in report['findings'] if f['check'].startswith('migration')}, report


def expected(version, members):
    """Returns the verdict and the findings for healthy etcd members."""
    if version != '3.5':
        return 'possible', SETTINGS
    return 'unverified', SETTINGS | {('migration_v2_unverified', m.name) for m in members}


@pytest.mark.parametrize('version', VERSIONS)
def test_cluster_with_tls_and_authentication(t, version):
    c = start(t, version, size=3, is_tls=True, args=[QUOTA])
    c.ctl('put', 'a', 'b')
    verdict, found, report = doctor(c)
    assert (verdict, found) == expected(version, c.members), report
    leader = c.leader()
    follower = next(m for m in c.members if m is not leader)
    step = report['migration']['next']
    assert QUOTA in step and f'on {leader.name},' not in step and report['migration']['etcd_members'] == 3, report
    assert f'Migration from etcd to Cairn: {verdict}\n' in c.ctl('doctor', '--migration', ok=False)[0]

    # The common name of the client certificate is the user for the test's own requests, so they need no login.
    name = t.run(['openssl', 'x509', '-noout', '-subject', '-in', str(c.certs / 'client.crt')])[0].split('=')[-1].strip()
    for user in {'root', name}:
        c.ctl('user', 'add', f'{user}:secret')
        c.ctl('user', 'grant-role', user, 'root')
    c.ctl('auth', 'enable')
    assert doctor(c)[:2] == expected(version, c.members)
    assert doctor(c, '--user=root:secret', logins=3)[:2] == expected(version, c.members)

    follower.kill()
    verdict, _, report = doctor(c, members=[m for m in c.members if m is not follower])
    assert verdict == 'blocked' and 'member_unreachable' in report['migration']['next'], report


@pytest.mark.parametrize('version', VERSIONS)
def test_alarm_blocks(t, version):
    c = start(t, version, args=['--quota-backend-bytes=100000'])
    until('the quota is exceeded', lambda: 'space exceeded' in c.ctl('put', 'a', 'x' * 50000, ok=False)[1])
    until('the alarm is raised', lambda: 'NOSPACE' in c.ctl('alarm', 'list')[0])
    verdict, _, report = doctor(c)
    assert verdict == 'blocked' and 'alarm_nospace' in report['migration']['next'], report


@pytest.mark.parametrize('version', VERSIONS)
def test_missing_permission_is_unverified(t, version):
    c = start(t, version)
    c.ctl('user', 'add', 'root:secret')
    c.ctl('user', 'grant-role', 'root', 'root')
    c.ctl('auth', 'enable')
    out, _, rc = c.ctl('doctor', '--migration', '-w', 'json', ok=False)
    verdict, found, report = summarize(out, rc)
    assert (verdict, found) == ('unverified', SETTINGS | {('migration_access_unverified', '')}), report


@pytest.mark.parametrize('version', VERSIONS)
def test_separate_http_port_is_unverified(t, version):
    c = start(t, version, args=[f'--listen-client-http-urls=http://127.0.0.1:{free_port()}'])
    verdict, found, report = doctor(c)
    assert verdict == 'unverified' and ('migration_flags_unverified', 'm1') in found, report
    assert (('migration_quota_unverified', 'm1') in found) == (version == '3.5'), report


@pytest.mark.parametrize('version', VERSIONS)
def test_mixed_cluster_needs_equal_quotas(t, version):
    c = start(t, version, size=3, args=[QUOTA])
    cairn, *etcd = c.members

    def run_cairn(*args):
        cairn.stop()
        cairn.binary, cairn.args = str(t.bin('cairn')), list(args)
        c.wait([cairn.start()])
        return doctor(c)

    verdict, found, report = run_cairn('--quota-backend-bytes=0')
    assert verdict == 'blocked' and ('migration_quota', 'm1') in found and QUOTA in str(report), report
    verdict, found, report = run_cairn()
    assert (verdict, found) == expected(version, etcd) and report['migration']['etcd_members'] == 2, report
    verdict, found, report = run_cairn('--quota-backend-bytes=-1')
    assert verdict == 'blocked' and {m for name, m in found if name == 'migration_quota'} == {'m2', 'm3'}, report


def test_v2_data_blocks(t):
    c = start(t, '3.5', args=['--enable-v2', '--proxy-dial-timeout', '1234', '--max-wals', '7'])
    m, = c.members
    blockers = {('migration_v2_api', 'm1'), ('migration_flags', 'm1')}
    assert doctor(c)[:2] == ('blocked', expected('3.5', [m])[1] | blockers)
    fill(m)
    verdict, found, report = doctor(c)
    assert (verdict, found) == ('blocked', SETTINGS | blockers | {('migration_v2_data', 'm1')}), report
    assert 'has flags that Cairn rejects: --enable-v2, --proxy-dial-timeout' in [f['what'] for f in report['findings']], report

    # With the v2 API off, only the manual check that doctor recommends finds the data.
    m.stop()
    c.args = []
    c.wait([m.start()])
    assert doctor(c)[:2] == expected('3.5', [m])
    m.stop()
    out, log, rc = t.run([str(t.reference('3.5')['etcdutl']), 'check', 'v2store', '--data-dir', str(m.data_dir)], ok=False)
    assert rc != 0 and 'detected custom' in out + log, (out, log)


def test_etcd_of_debian(t):
    """Debian 12 has etcd 3.4, which is too old. Debian 13 has 3.5."""
    verdict, found, report = doctor(start(t, 'debian'))
    minor, patch = map(int, re.search(r'etcd Version: 3\.(\d+)\.(\d+)', t.run([str(t.bin('debian-etcd')), '--version'])[0]).groups())
    is_3_4, is_old_3_5 = minor == 4, minor == 5 and patch < 33
    assert (('migration_patch_unverified', 'm1') in found) == ('3.5.33' in report['migration']['next']) == is_old_3_5, report
    assert (verdict == 'blocked') == (('migration_version', 'm1') in found) == is_3_4, report


def test_old_patch_release_is_unverified(t):
    c = start(t, '3.5.16')
    verdict, found, report = doctor(c)
    assert (verdict, found) == ('unverified', expected('3.5', c.members)[1] | {('migration_patch_unverified', 'm1')}), report
    assert report['migration']['next'].startswith('Upgrading etcd to 3.5.33 first'), report
