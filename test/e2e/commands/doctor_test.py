"""Tests cairnctl's error hints and `doctor`, which must find the faults of deliberately broken clusters and nothing
in a healthy one.
"""
import json
import re
import tarfile

import pytest

from cairn_test import ROOT, free_port, until
from cluster import Cluster, Member, lose
from conditions import DOCTOR_PAGE, SLOW_MACHINE, TABLE, await_findings, doctor_entries, expect_condition
from process_faults import clock_ahead, failpoint_request
from shell_restore import REJOIN, Command, bootstrapped
from tls_server import Certs, TlsServer


def fails(t, *args, ctl='cairnctl', rc=1, env=None):
    out, err, got = t.run([str(t.bin(ctl)), *args, 'get', 'a'], ok=False, env=env)
    assert (out, got) == ('', rc), (out, err, got)
    return err


def test_connection_error_hints(t):
    """The error names the cause, the endpoint and the remedy, without the caller setting a timeout."""
    dead = f'127.0.0.1:{free_port()}'
    err = fails(t, '--endpoints', dead)
    assert err.startswith(f'Error: {dead}: no server is listening (connection refused)\n') and 'systemctl' in err, err
    err = fails(t, '--endpoints', f'{dead},{dead}')
    assert err.startswith('Error: cannot connect to any of the 2 endpoints\n') and err.count('systemctl') == 1, err
    assert 'no server is listening' in fails(t, '--endpoints', dead, '--user=a:b', rc=2)
    assert 'cannot resolve the host name' in fails(t, '--endpoints', 'nowhere.invalid:2379')
    out, err, rc = t.run([str(t.bin('cairnctl')), '--endpoints', dead, 'watch', 'a'], ok=False)
    assert rc == 1 and 'no server is listening' in err, (out, err, rc)
    # Under the name etcdctl, the output ends with etcd's error and has no hint.
    err = fails(t, '--endpoints', dead, '--command-timeout=500ms', ctl='etcdctl')
    assert err.endswith('\nError: context deadline exceeded\n'), err


def test_no_endpoint_is_not_a_success(t):
    cairnctl = str(t.bin('cairnctl'))
    for command in ('doctor', 'endpoint health', 'endpoint status', 'endpoint hashkv', 'defrag', 'top', 'backup status'):
        for flags, env in ((['--endpoints='], None), (['--endpoints= ,'], None), ([], {'ETCDCTL_ENDPOINTS': ','})):
            out, err, rc = t.run([cairnctl, *flags, *command.split()], ok=False, env=env)
            assert (out, rc) == ('', 2) and 'ETCDCTL_ENDPOINTS is empty' in err, (command, flags, out, err, rc)
    t.run([str(t.bin('etcdctl')), '--endpoints=', 'endpoint', 'health'])  # as etcd's does


def test_tls_error_hints(t):
    certs = Certs(t).server().cert('client', 'root')
    others = Certs(t, 'others').server().cert('client', 'root')
    plain = t.server(name='plain').start()
    s = TlsServer(t, certs, name='secure').start()
    ca, own = ['--cacert', certs.path('ca.crt')], certs.flags()
    assert 'may require TLS' in fails(t, '--endpoints', s.endpoint)
    assert 'the server does not use TLS' in fails(t, '--endpoints', f'https://{plain.endpoint}', *ca)
    assert 'signed by an untrusted CA' in fails(t, '--endpoints', s.url, '--cacert', others.path('ca.crt'))
    assert 'the server requires a client certificate' in fails(t, '--endpoints', s.url, *ca)
    assert 'does not trust the client certificate' in fails(
        t, '--endpoints', s.url, *ca, '--cert', others.path('client.crt'), '--key', others.path('client.key'))
    env = clock_ahead(t, 800 * 86400)
    assert 'certificate has expired or is not yet valid' in fails(t, '--endpoints', s.url, *own, env=env)


def test_auth_error_hints(t):
    """The server's error text is unchanged, and the hint follows it."""
    s = t.server().start()
    s.ctl('user', 'add', 'root:r')
    s.ctl('user', 'add', 'guest:g')
    s.ctl('auth', 'enable')
    ep = ['--endpoints', s.endpoint]
    err = fails(t, *ep)
    assert err.startswith('Error: etcdserver: user name is empty\n') and '--user=NAME' in err, err
    err = fails(t, *ep, '--user=guest:g')
    assert err.startswith('Error: etcdserver: permission denied\n') and 'user get NAME --detail' in err, err
    err = fails(t, *ep, '--user=guest:wrong', rc=2)
    assert 'authentication failed' in err and 'user passwd NAME' in err, err


RC = {'note': 0, 'warning': 1, 'critical': 2}


def worst(report):
    return max([RC[f['severity']] for f in report['findings']], default=0)


def doctor(c, *args, members=None, awaits=(), absent=()):
    """Returns (exit status, {(check, member): severity}, JSON report), without the findings that a slow machine
    causes. It takes the first report that has the identifiers `awaits` and none of `absent`.
    """
    def ctl(*command, ok):
        out, err, rc = c.ctl(*command, *args, members=members, ok=ok)
        assert out and 'Error' not in err, err
        return out, err, rc

    rc, report = await_findings(ctl, *awaits, absent=absent)
    assert rc == worst(report), (rc, report)
    for f in report['findings']:
        assert f['doc'] == f'{DOCTOR_PAGE}#{f["identifier"]}' and f['identifier'] in doctor_entries(), f
    report['findings'] = [f for f in report['findings'] if f['identifier'] not in SLOW_MACHINE
                          and not (f['identifier'] == 'peer_unreachable' and 'caused_by' in f)]  # reported after a few seconds
    return worst(report), {(f['check'], f.get('member')): f['severity'] for f in report['findings']}, report


def test_every_finding_has_an_entry(t):
    tables = ''.join((ROOT / f'src/tools/ctl/doctor/doctor_{name}.c').read_text() for name in ('checks', 'migration'))
    checks = re.findall(r'\{"[\w-]+",\s+DOCTOR_\w+,\s+("\w+")?', tables)
    assert checks and all(checks), 'a check has no identifier'
    problems = re.findall(r'^PROBLEM\(\w+,\s+"([\w-]+)"', (ROOT / 'src/member/backup/uploader/problems.def').read_text(), re.M)
    identifiers = {c.strip('"') for c in checks} | set(TABLE) | set(problems)
    entries = doctor_entries()
    assert identifiers == set(entries), f'no entry: {identifiers - set(entries)}; no finding: {set(entries) - identifiers}'
    for name, text in entries.items():
        assert '**Confirm:**' in text and '**Fix:**' in text, name


def test_healthy_cluster_has_no_findings(t):
    c = Cluster(t, is_tls=True, args=['--peer-cert-allowed-cn=member']).start()
    c.ctl('put', 'secret-key', 'secret-value')
    rc, found, report = doctor(c, members=c.members[:1])
    assert (rc, found, report['members']) == (0, {}, 3), report
    path = t.dir / 'report.tar.gz'
    c.ctl('doctor', f'--bundle={path}')
    with tarfile.open(path) as tar:
        files = {m.name: tar.extractfile(m).read().decode() for m in tar.getmembers()}
    assert {'version.txt', 'doctor.txt', 'doctor.json', 'members.json', 'status.json'} <= set(files), files.keys()
    assert len([f for f in files if f.startswith('metrics-')]) == 3, files.keys()
    assert len(json.loads(files['members.json'])['members']) == len(json.loads(files['status.json'])) == 3
    assert 'secret' not in ''.join(files.values())


def test_lagging_and_dead_members(t):
    c = Cluster(t)
    for m in c.members:
        m.points = free_port()
        m.env = {'GOFAIL_HTTP': f'127.0.0.1:{m.points}'}
    c.start()
    leader = c.leader()
    lagging, other = (m for m in c.members if m is not leader)
    assert failpoint_request(lagging.points, 'PUT', '/raftDropHeartbeat', 'return')[0] == 204
    load = t.build / 'test' / 'bench' / 'cairn_load'
    t.run([str(load), '--endpoints', leader.endpoint, '--op', 'put', '--count', '1500'])
    rc, found, _ = doctor(c, awaits=['member_lagging'])
    assert found.pop(('lag', lagging.name)) == 'warning' and rc >= 1, found
    assert {member for _, member in found} <= {lagging.name}, found
    assert failpoint_request(lagging.points, 'DELETE', '/raftDropHeartbeat')[0] == 204
    c.wait([lagging])
    lagging.kill()
    rc, found, report = doctor(c)
    assert (rc, found) == (1, {('member', lagging.name): 'warning'}), report
    assert 'no server is listening' in report['findings'][0]['what'], report
    other.kill()
    until('the leader steps down', lambda: c.status([leader])[leader.url].get('leader', 0) == 0)
    rc, found, report = doctor(c, awaits=['quorum_lost', 'no_leader'])
    assert rc == 2 and found[('quorum', None)] == found[('no_leader', leader.name)] == 'critical', report
    assert [f['identifier'] for f in report['findings'] if 'caused_by' not in f] == ['quorum_lost'], report
    err = c.ctl('put', 'a', 'b', members=[leader], ok=False)[1]
    assert 'no leader: no quorum' in err and 'cairnctl doctor' in err, err
    leader.kill()
    rc, found, report = doctor(c, members=[leader])
    assert (rc, found) == (2, {('endpoint', ''): 'critical'}), report


def test_quota_findings(t):
    s = t.server(args=['--quota-backend-bytes', str(16 << 20)]).start()
    c = type('One', (), {'ctl': staticmethod(lambda *a, members=None, ok=True: s.ctl(*a, ok=ok))})
    value, found, rc, i = 'x' * 500_000, {}, 0, 0  # too long for an argument
    while not found:
        s.ctl('put', f'k{i}', input=value)
        found = doctor(c)[1]
        i += 1
    assert found == {('quota_usage_high', 'default'): 'warning'} and expect_condition(s, 'quota_usage_high'), found
    while rc == 0:
        rc = s.ctl('put', f'k{i}', input=value * 3, ok=False)[2]  # more than the reserve
        i += 1
    rc, found, report = doctor(c, awaits=['alarm_nospace'])
    assert rc == 2 and found[('nospace', 'default')] == 'critical', report


def test_time_and_certificates(t):
    """Reports clock skew and a certificate that expires soon."""
    c = Cluster(t)
    c.members[1].env = clock_ahead(t, 60)
    c.start()
    rc, found, report = doctor(c, awaits=['clock_skew'])
    assert (rc, found) == (1, {('clock', 'm2'): 'warning'}), report
    assert re.fullmatch(r'its clock is off by (59|60|61) s', report['findings'][0]['what']), report
    certs = Certs(t).server().backdate('server', -360, 5).cert('client', 'root')
    s = TlsServer(t, certs, name='secure').start()
    await_findings(s.tool, 'certificate_renewal_urgent')
    out, _, rc = s.tool('doctor', ok=False)
    assert rc == 2 and out.startswith('critical  secure: a certificate needs renewal now: its server certificate expires in 5 days\n'), out


def test_failing_backup(t):
    s = t.server(args=['--backup-to', f'file://{t.dir}/missing', '--backup-interval', '1s'])
    s.create_without_backup().start()
    s.ctl('put', 'a', '1')
    await_findings(s.ctl, 'no-access')
    out, _, rc = s.ctl('doctor', ok=False)
    assert rc != 0 and 'cannot use the backup repository' in out and f'{t.dir}/missing' in out, out
    assert f'See {DOCTOR_PAGE}#no-access\n' in out, out


def test_unstarted_members_and_learners(t):
    """Reports a member that never started, a learner, and two voters, which tolerate no more failures than one."""
    c = Cluster(t, size=1).start()
    first = c.members[0]
    other = Member(c, 'm2')
    added = c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={other.peer_url}')[0]
    rc, found, report = doctor(c)
    assert (rc, found) == (1, {('unstarted', ''): 'warning'}), report
    other.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', added)[1])
    other.start()
    until('m2 is a learner', lambda: doctor(c, members=[first])[1] == {('learner', 'm2'): 'note'})
    c.ctl('member', 'promote', 'm2', members=[first])
    until('m2 is a voter', lambda: doctor(c, members=[first])[1] == {('voters', None): 'note'})
    # The cluster rejects this until m2 has been connected for 5 s, and cairnctl waits for that.
    c.ctl('member', 'add', 'm3', '--learner', '--peer-urls=http://127.0.0.1:1', members=[first])


def test_endpoints_of_different_clusters(t):
    c = Cluster(t).start()
    other = Cluster(t.part('other'), size=1, token='other').start()
    ids = [f'{x.json("get", "a")["header"]["cluster_id"]:x}' for x in (other, c)]
    stranger = other.members[0]
    rc, found, report = doctor(c, members=[stranger, *c.members])
    assert (rc, found) == (2, {('cluster-id', ''): 'critical'}), report
    finding, = report['findings']
    assert finding['endpoint'] == stranger.url and re.search('.*'.join(ids), finding['what']), report
    # The other cluster now responds at the client URL of m3.
    m3 = c.members[2]
    m3.stop()
    stranger.stop()
    stranger.client_port = m3.client_port
    other.start()
    for members in (c.members[:1], c.members):
        rc, found, report = doctor(c, members=members, absent=['no_leader'])  # m3 may have led
        found.pop(('peer_unreachable', None), None)  # reported after a few seconds
        assert (rc, found) == (2, {('cluster-id', 'm3'): 'critical'}), report


def test_different_member_lists(t):
    """After --force-new-cluster on one member, two sets of voters have the same cluster ID."""
    c = Cluster(t).start()
    m1, m2, m3 = c.members
    m1.stop()
    m1.args = ['--force-new-cluster']
    m1.peer_port = free_port()  # otherwise it would tell the others that they were removed
    m1.start()
    c.wait()
    for members in (c.members, [m3]):
        rc, found, report = doctor(c, members=members)
        assert rc == 2 and found[('member-lists', None)] == 'critical', report
        what, = (f['what'] for f in report['findings'] if f['identifier'] == 'member_list_mismatch')
        assert f'is not a member according to {m1.url}, but a voter according to' in what, what


@pytest.mark.nightly
def test_restore_in_progress(t):
    c = bootstrapped(t)
    m1 = c.members[0]
    Command(m1, 'restore', '--yes', 'snapshot.db').expect(REJOIN)
    m1.wait_for_log('waits for the restore')
    for args in ([], ['--user=root:secret']):
        rc, found, report = doctor(c, *args, members=[m1])
        assert (rc, found) == (2, {('restore', ''): 'critical'}), report
        assert 'm3' in report['findings'][0]['what'], report


def test_member_being_replaced(t):
    """The stopped endpoint and the two remaining voters are part of the replacement, not problems of their own."""
    c = Cluster(t).start()
    m3 = c.members[2]
    lose([m3])
    script = c.ctl('member', 'replace', 'm3')[0]
    rc, found, report = doctor(c, awaits=['learner_not_started'], absent=['member_list_mismatch'])
    assert (rc, found) == (1, {('unstarted', ''): 'warning'}), report
    finding, = report['findings']
    assert finding['identifier'] == 'learner_not_started' and m3.peer_url in finding['what'], report
    assert 'member promote' in finding['mend'] and 'member remove' not in finding['mend'], report
    # One member explains only one endpoint, and only on its own host.
    for extra, members in ((f'127.0.0.1:{free_port()}', c.members), (f'127.0.0.2:{free_port()}', c.members[:2])):
        assert doctor(c, '--endpoints', extra, members=members)[1][('endpoint', '')] == 'critical'
    m3.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', script)[1])
    m3.start()
    until('m3 is a learner', lambda: doctor(c)[1] == {('learner', 'm3'): 'note'})


def test_passwords_without_tls_are_found_without_a_write(t):
    c = Cluster(t, size=1)
    c.members[0].client_host = '127.0.0.2'  # doctor treats only 127.0.0.1 as local
    c.start()

    def raft_index():
        return c.json('endpoint', 'status')[0]['Status']['raftIndex']

    before = raft_index()
    rc, found, report = doctor(c)
    assert (rc, found, raft_index()) == (0, {}, before) and 'migration' not in report, report
    c.ctl('user', 'add', 'root:secret')
    c.ctl('user', 'grant-role', 'root', 'root')
    c.ctl('auth', 'enable')
    assert doctor(c, '--user=root:secret')[1] == {('passwords', None): 'warning'}


def test_downgrade(t):
    c = Cluster(t, size=1).start()
    until('the version is decided', lambda: c.ctl('downgrade', 'enable', '3.6', ok=False)[2] == 0)
    rc, found, report = doctor(c)
    assert rc == 0 and found[('downgrade', None)] == 'note', report


@pytest.mark.nightly
def test_mixed_versions(t):
    c = Cluster(t, binary=[None, None, t.reference('3.6')['etcd']]).start()
    rc, found, report = until('the cluster version is set', lambda: (r := doctor(c))[1] and r)
    assert rc == 1 and found[('version', 'm3')] == 'warning', report
