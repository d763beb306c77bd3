"""Triggers the rows of the table of conditions and checks /livez, /readyz, /health, Status, the metric and `doctor`.

Rows that need a long setup are triggered by the test that already has it; test_every_condition_is_tested finds them."""
import json
import os
import pathlib
import re
import resource
import signal
import subprocess
import time
import urllib.request

import pytest

from api import KV
from cairn_test import HANG_S, ROOT, until
from cluster import Cluster, Member
from conditions import SLOW_MACHINE, TABLE, active_conditions, expect_cleared, expect_condition
from gray_failures import FAULTS
from grpc_client import Client
from installed import Installed
from process_faults import clock_ahead
from tls_server import Certs, TlsServer


def test_every_condition_is_tested(t):
    text = ''.join(path.read_text() for path in (ROOT / 'test').rglob('*_test.py'))
    tested = set(re.findall(r"expect_condition\([^,]+, '(\w+)'", text))
    tested |= {options['finding'].split()[0] for _, options in FAULTS.values()} & set(TABLE)  # `make gray-failures` checks these
    assert tested == set(TABLE), tested ^ set(TABLE)


def test_the_table_is_complete(t):
    for name, row in TABLE.items():
        assert row['summary'] and row['action'].endswith('.'), name
        assert 'health' not in row['probes'] or row['reason'], name
        assert not row['probes'] & {'livez', 'readyz'} or row['check'], name
        assert not name.startswith('backup') or not row['probes'], f'{name}: a backup problem must not fail a probe'


def test_every_condition_has_an_alert(t):
    rules = (ROOT / 'contrib/prometheus/alerts.yml').read_text()
    own_rules = {'no_leader': 'etcdNoLeader', 'backup_problem': 'cairnBackupProblem', 'file_descriptors_high': 'cairnFewDescriptorsLeft',
                 'network_slow': 'etcdMemberCommunicationSlow', 'frequent_leader_changes': 'etcdHighNumberOfLeaderChanges',
                 **{f'certificate_{name}': 'cairnCertificateExpiring' for name in ('expired', 'expiring', 'renewal_urgent')}}
    excluded = re.search(r'condition!~"(.*?)"', rules)[1]
    for name in TABLE:
        assert not re.fullmatch(excluded, name) or f'alert: {own_rules[name]}\n' in rules, name


def set_alarm(s, action, alarm):
    body = json.dumps({'action': action, 'memberID': '1', 'alarm': alarm}).encode()
    urllib.request.urlopen(f'{s.url}/v3/maintenance/alarm', body, timeout=HANG_S).close()


def test_alarms(t):
    """The alarms name a member that is not in the cluster, which `doctor` used to overlook."""
    s = t.server().start()
    assert active_conditions(s) <= SLOW_MACHINE
    set_alarm(s, 'ACTIVATE', 'NOSPACE')
    expect_condition(s, 'alarm_nospace')
    assert s.get('/health?exclude=NOSPACE')[0] == 200
    set_alarm(s, 'DEACTIVATE', 'NOSPACE')
    expect_cleared(s, 'alarm_nospace')
    set_alarm(s, 'ACTIVATE', 'CORRUPT')
    expect_condition(s, 'alarm_corrupt')
    assert s.get('/readyz/data_corruption') == (503, '[-]data_corruption failed: alarm activated: CORRUPT\n\n')
    set_alarm(s, 'DEACTIVATE', 'CORRUPT')
    set_alarm(s, 'ACTIVATE', 7)
    expect_condition(s, 'alarm_unknown')


def test_learner_and_lost_peer(t):
    c = Cluster(t, size=1).start()
    first, other = c.members[0], Member(c, 'm2')
    added = c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={other.peer_url}')[0]
    other.initial = ('existing', re.search(r'ETCD_INITIAL_CLUSTER="(\S+)"', added)[1])
    other.start().wait_listening()
    expect_condition(other, 'learner')
    assert 'no endpoint returned the member list' in other.ctl('doctor', ok=False)[0]
    until('the promotion', lambda: c.ctl('member', 'promote', 'm2', members=[first], ok=False)[2] == 0)
    expect_cleared(other, 'learner')
    other.kill()
    expect_condition(first, 'no_leader')
    assert first.get('/health?serializable=true')[0] == 200
    assert len(expect_condition(first, 'peer_unreachable')) == 1


def with_peer_tls(t, certs):
    """A member with a TLS peer port, which `doctor` never connects to."""
    s = t.server()
    peer = f'https://127.0.0.1:{s.peer_port}'
    s.args = ['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer, '--initial-cluster', f'default={peer}',
              '--peer-cert-file', certs.path('server.crt'), '--peer-key-file', certs.path('server.key'),
              '--peer-trusted-ca-file', certs.path('ca.crt')]
    return s


def test_rejected_certificate_reload(t):
    certs = Certs(t).server()
    s = with_peer_tls(t, certs).start()
    path = pathlib.Path(certs.path('server.crt'))
    good = path.read_bytes()
    path.write_bytes(good[:len(good) // 2])
    until('the rejection', lambda: 'failed to reload TLS files' in s.log())
    findings = expect_condition(s, 'certificate_reload_rejected')
    assert 'no problems found' not in s.ctl('doctor', ok=False)[0]
    assert 'failed to find any PEM data' in findings[0]['what'], findings
    path.write_bytes(good)
    expect_cleared(s, 'certificate_reload_rejected')


def test_expired_certificate(t):
    s = with_peer_tls(t, Certs(t).server())
    s.env = clock_ahead(t, 400 * 86400)
    findings = expect_condition(s.start(), 'certificate_expired')
    assert 'the peer certificate' in findings[0]['what'], findings


def test_expiring_certificate(t):
    certs = Certs(t).server().backdate('server', -355, 10)
    s = with_peer_tls(t, certs).start()
    expect_condition(s, 'certificate_expiring')
    certs.backdate('server', -360, 5)
    assert 'expires in 5 days' in expect_condition(s, 'certificate_renewal_urgent')[0]['what']


@pytest.mark.nightly
def test_leader_changes_and_a_pause(t):
    c = Cluster(t, size=2).start()
    for _ in range(4):
        leader = c.leader()
        c.ctl('move-leader', next(m.name for m in c.members if m is not leader))
    expect_condition(leader, 'frequent_leader_changes')
    leader.process.send_signal(signal.SIGSTOP)
    time.sleep(3.5)
    leader.process.send_signal(signal.SIGCONT)
    c.wait()
    expect_condition(leader, 'process_paused')


def test_few_file_descriptors(t):
    s = t.server().start()
    resource.prlimit(s.process.pid, resource.RLIMIT_NOFILE, (200, 200))
    clients = []
    while len(os.listdir(f'/proc/{s.process.pid}/fd')) < 170 and len(clients) < 200:
        clients.append(Client(s.client_port))
        clients[-1].call(KV + 'Range', key=b'a')
    expect_condition(s, 'file_descriptors_high')


def test_client_certificate_renewal(t):
    certs = Certs(t).server().cert('client', 'root').cert('api', 'api"server').backdate('api', -355, 10)
    http = t.server(name='metrics')  # only its address is used
    s = TlsServer(t, certs, '--listen-metrics-urls', http.url).start()

    def days_left():
        series = r'cairn_client_certificate_expiry_timestamp_seconds{common_name="api\"server"} '
        return round((float(http.get('/metrics')[1].split(series)[1].split()[0]) - time.time()) / 86400)

    s.tool('get', 'a', flags=certs.flags('api'))
    finding, = expect_condition(s, 'client_certificate_renewal_due', http, s.tool)
    assert r'"api\"server" at 127.0.0.1 expires in 10 days' in finding['what'] and days_left() == 10
    s.tool('get', 'a', flags=certs.cert('api', 'api"server').flags('api'))
    expect_cleared(http, 'client_certificate_renewal_due')
    assert days_left() == 365


def test_locked_out_client(t):
    certs = Certs(t).server().cert('client', 'root').cert('api', 'kube-apiserver')
    http = t.server(name='metrics')  # only its address is used
    s = TlsServer(t, certs, '--listen-metrics-urls', http.url).start()
    api = [t.bin('cairnctl'), '--endpoints', s.url, *certs.flags('api')]
    s.tool('user', 'add', 'root', '--no-password')
    s.tool('put', 'a', '1')
    t.processes.append(watcher := subprocess.Popen([*api, 'watch', 'a', '--rev=1'], stdout=subprocess.PIPE))
    watcher.stdout.readline()
    _, err, rc = s.tool('auth', 'enable', ok=False)
    assert rc == 1 and '"kube-apiserver" is connected' in err and t.run([*api, 'get', 'a']), err
    s.tool('user', 'add', 'kube-apiserver', '--no-password')
    s.tool('role', 'add', 'empty')
    s.tool('user', 'grant-role', 'kube-apiserver', 'empty')
    assert s.tool('auth', 'enable', ok=False)[2] == 1
    s.tool('auth', 'enable', '--force')
    for _ in range(5):
        t.run([*api, 'get', 'a'], ok=False)
    assert 'kube-apiserver' in expect_condition(s, 'client_locked_out', http, s.tool)[0]['what']
    s.tool('user', 'grant-role', 'kube-apiserver', 'root')
    assert t.run([*api, 'get', 'a']) and 'client_locked_out' not in active_conditions(http)
    certs.cert('api', 'kube-apiserver', days=0)
    until('it is rejected', lambda: t.run([*api, '--command-timeout=1s', 'get', 'a'], ok=False) and 'client_certificate_expired' in active_conditions(http))
    expect_condition(s, 'client_certificate_expired', http, s.tool)


@pytest.mark.nightly
def test_a_healthy_cluster_logs_no_warning(t):
    r = Installed(t)
    r.start_all()
    time.sleep(10)
    before = {name: len(r.site[name].log()) for name in r.members}
    for _ in range(20):
        r.admin('for i in $(seq 30); do cairnctl put k$i v; cairnctl get k --prefix; sleep 1; done')
    assert not [line for name, start in before.items() for line in r.site[name].log()[start:].splitlines() if re.search('(?i)warn|error', line)]


def test_memory_limit(t):
    s = t.server(args=['--memory-limit', '100000']).start()
    expect_condition(s, 'memory_limit_exceeded')


def test_backup_problem(t):
    s = t.server(args=['--backup-to', f'file://{t.dir}/missing', '--backup-interval', '1s']).create_without_backup().start()
    expect_condition(s, 'backup_problem')


def test_wal_preallocation(t):
    s = t.server().start()
    s.stop()
    obstacle = s.data_dir / 'member/wal/0.tmp'
    obstacle.mkdir()
    expect_condition(s.start(), 'wal_preallocation_failing')
    obstacle.rmdir()
    expect_cleared(s, 'wal_preallocation_failing')


def test_quota(t):
    s = t.server(args=['--quota-backend-bytes', str(64 << 20)]).start()
    for i in range(100):
        if s.ctl('put', f'k{i}', input='x' * 1_000_000, ok=False)[2] != 0:
            break
    expect_condition(s, 'quota_nearly_full')


def test_stale_caches(t):
    s = t.server().start()
    t.processes.append(watch := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'watch', 'a', '--rev=1000']))
    assert 'watches from revision 1000' in str(expect_condition(s, 'stale_caches'))
    watch.kill()
    expect_cleared(s, 'stale_caches')
