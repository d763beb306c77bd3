"""Triggers the rows of the table of conditions and checks /livez, /readyz, /health, Status, the metric and `doctor`.

Rows that need a long setup are triggered by the test that already has it; test_every_condition_is_tested finds them."""
import json
import pathlib
import re
import subprocess
import urllib.request

from cairn_test import HANG_S, ROOT, until
from cluster import Cluster, Member
from conditions import TABLE, active_conditions, expect_cleared, expect_condition
from process_faults import clock_ahead
from tls_server import Certs

BUSY_MACHINE_CONDITIONS = {'disk_stalled', 'cpu_starved'}


def test_every_condition_is_tested(t):
    text = ''.join(path.read_text() for path in (ROOT / 'test/e2e').glob('*_test.py'))
    tested = set(re.findall(r"expect_condition\([^,]+, '(\w+)'", text))
    assert tested == set(TABLE), tested ^ set(TABLE)


def test_the_table_is_complete(t):
    for name, row in TABLE.items():
        assert row['summary'] and row['action'].endswith('.'), name
        assert 'health' not in row['probes'] or row['reason'], name
        assert not row['probes'] & {'livez', 'readyz'} or row['check'], name
        assert not name.startswith('backup') or not row['probes'], f'{name}: a backup problem must not fail a probe'


def test_every_condition_has_an_alert(t):
    rules = (ROOT / 'contrib/prometheus/alerts.yml').read_text()
    own_rules = {'no_leader': 'etcdNoLeader', 'backup_problem': 'cairnBackupProblem', 'disk_stalled': 'cairnDiskStalled',
                 'corrupt_pages_found': 'cairnDiskDamages', 'corrupt_pages_unrepaired': 'cairnDatabaseLost',
                 'certificate_expired': 'cairnCertificateExpiring'}
    excluded = re.search(r'condition!~"(.*?)"', rules)[1]
    for name in TABLE:
        assert not re.fullmatch(excluded, name) or f'alert: {own_rules[name]}\n' in rules, name


def set_alarm(s, action, alarm):
    body = json.dumps({'action': action, 'memberID': '1', 'alarm': alarm}).encode()
    urllib.request.urlopen(f'{s.url}/v3/maintenance/alarm', body, timeout=HANG_S).close()


def test_alarms(t):
    """The alarms name a member that is not in the cluster, which `doctor` used to overlook."""
    s = t.server().start()
    assert active_conditions(s) <= BUSY_MACHINE_CONDITIONS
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
    assert s.ctl('doctor', ok=False)[0] != 'no problems found\n'
    findings = expect_condition(s, 'certificate_reload_rejected')
    assert 'failed to find any PEM data' in findings[0]['what'], findings
    path.write_bytes(good)
    expect_cleared(s, 'certificate_reload_rejected')


def test_expired_certificate(t):
    s = with_peer_tls(t, Certs(t).server())
    s.env = clock_ahead(t, 400 * 86400)
    findings = expect_condition(s.start(), 'certificate_expired')
    assert 'the peer certificate' in findings[0]['what'], findings


def test_memory_limit(t):
    s = t.server(args=['--memory-limit', '100000']).start()
    expect_condition(s, 'memory_limit_exceeded')


def test_backup_problem(t):
    s = t.server(args=['--backup-to', f'file://{t.dir}/missing', '--backup-interval', '1s', '--restore=none']).start()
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
        if s.ctl('put', f'k{i}', input='x' * (1_000_000 if i < 55 else 250_000), ok=False)[2] != 0:
            break
    for i in range(2000):  # the rejected put alone exceeded the threshold
        if 'quota_nearly_full' in active_conditions(s):
            break
        s.ctl('put', 'k55', input='x' * 20_000)
    expect_condition(s, 'quota_nearly_full')


def test_stale_caches(t):
    s = t.server().start()
    t.processes.append(watch := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'watch', 'a', '--rev=1000']))
    assert 'watches from revision 1000' in str(expect_condition(s, 'stale_caches'))
    watch.kill()
    expect_cleared(s, 'stale_caches')
