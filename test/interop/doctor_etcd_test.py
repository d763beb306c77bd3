"""Checks that `cairnctl doctor` compares the data of real etcd members, and that its advice fits them."""
import base64
import concurrent.futures
import json
import re
import subprocess
import threading
import urllib.request

import pytest

from browser import Browser
from cairn_test import until
from cluster import Cluster

SETUPS = ['3.5', '3.6', '3.7', 'mixed']
CAIRN_ONLY = r'--join|--pki-dir|--from-disk|--backup-to|start cairn|member replace|[Mm]igrat'


def cluster(t, setup='3.7', **options):
    etcd = t.reference('3.7' if setup == 'mixed' else setup)['etcd']
    return Cluster(t, binary=[etcd, etcd, None] if setup == 'mixed' else etcd, **options)


def findings(c, *args):
    report = json.loads(c.ctl('doctor', '-w', 'json', *args, members=c.members[:1], ok=False)[0])
    assert not re.search(CAIRN_ONLY, str(report)), report
    return {f['identifier']: f for f in report['findings']}


def data(c, *args):
    """Returns the findings about the data as one text, which is empty if all members were compared and agree."""
    return ''.join(f'{f["severity"]} {f["what"]}' for name, f in findings(c, *args).items() if name.startswith('data_'))


def call(url, body=None):
    with urllib.request.urlopen(url, body and json.dumps(body).encode()) as response:
        return response.read().decode()


def put(m, value=b'v'):
    return json.loads(call(f'{m.url}/v3/kv/put', {'key': 'aw==', 'value': base64.b64encode(value).decode()}))['header']['revision']


def under_load(c, check, compacts=False):
    stop = threading.Event()

    def write(is_compactor):
        while not stop.is_set():
            revision = put(c.members[0])
            if is_compactor:
                call(f'{c.members[0].url}/v3/kv/compaction', {'revision': revision})
                stop.wait(0.05)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, is_compactor) for is_compactor in (False, False, compacts)]
        try:
            return check()
        finally:
            stop.set()
            for writer in writers:
                writer.result()


def restored(t, setup, other_night):
    """Returns a cluster whose m3 was restored from another snapshot than m1 and m2."""
    c = cluster(t, setup)
    tools = t.reference('3.7' if setup == 'mixed' else setup)
    for name, commands, members in (('one', 'put a 1,put a 2', c.members[:2]), ('other', other_night, c.members[2:])):
        s = t.server(binary=tools['etcd'], name=name).start()
        for command in commands.split(','):
            s.ctl(*command.split())
        snapshot = str(t.dir / f'{name}.db')
        s.ctl('snapshot', 'save', snapshot)
        s.stop()
        for m in members:
            t.run([str(tools['etcdutl']), 'snapshot', 'restore', snapshot, f'--name={m.name}', f'--data-dir={m.data_dir}',
                   f'--initial-cluster={c.initial_cluster()}', f'--initial-cluster-token={c.token}',
                   f'--initial-advertise-peer-urls={m.peer_url}'])
    return c.start()


def console(t, c):
    t.processes.append(p := subprocess.Popen([t.bin('cairnctl'), 'console', *c.flags()], stdout=subprocess.PIPE, text=True))
    return p.stdout.readline().strip()


def hash_count(m):
    return int(re.search(r'^etcd_mvcc_hash_rev_duration_seconds_count (\d+)', call(f'{m.url}/metrics'), re.M)[1])


@pytest.mark.ci
def test_other_snapshot_with_an_equal_revision(t):
    c = restored(t, '3.7', 'put a 1,put a 3')
    out, _, rc = c.ctl('doctor', ok=False)
    assert rc == 2 and '#data_mismatch' in out, out
    before = hash_count(c.members[0])
    url = console(t, c)
    assert all('data_mismatch' in call(f'{url}/report') for _ in range(4))
    assert hash_count(c.members[0]) == before + 2  # the second one confirms the difference


@pytest.mark.parametrize('setup', SETUPS)
@pytest.mark.parametrize('other_night, evidence', [('put a 1', 'm3 has revision 2'), ('put a 1,put a 3', 'm3 has hash'),
                                                   ('put a 1,put a 3,compaction 3 --physical', 'm3 has compact revision 3')],
                         ids=['revision', 'hash', 'compaction'])
def test_other_snapshot(t, setup, other_night, evidence):
    c = restored(t, setup, other_night)
    assert re.match(f'critical .*{evidence}', data(c))
    assert under_load(c, lambda: data(c)).startswith('critical')


@pytest.mark.parametrize('setup', SETUPS)
def test_no_false_alarm(t, setup):
    c = cluster(t, setup).start()
    assert data(c) == ''
    for compacts in (False, True):
        results = under_load(c, lambda: [data(c) for _ in range(25)], compacts)
        assert '' in results and all(r == '' or r.startswith('note') for r in results), results
    c.ctl('compaction', put(c.members[0]), '--physical')
    c.members[1].stop()  # clears its cache of compaction hashes
    c.members[1].start()
    assert data(c.wait()) == ''


def test_compaction_without_live_keys(t):
    """The hash of such a store depends on how far the compaction has come."""
    c = cluster(t)
    c.members[2].args = ['--compaction-batch-limit=1', '--compaction-sleep-interval=10s']
    c.start()
    revisions = [put(c.members[0]) for _ in range(20)]
    c.ctl('del', 'k')
    c.ctl('compaction', revisions[-1])
    until('the hashes differ', lambda: len(set(c.hashes())) > 1)
    assert data(c) == ''


def test_difference_survives_a_compaction(t):
    c = restored(t, '3.7', 'put a 1,put a 3')
    c.ctl('compaction', '3', '--physical')
    put(c.members[0])
    assert re.match('critical .*m3 has hash', data(c))


def test_denied_hash_is_not_a_pass(t):
    c = cluster(t).start()
    for command in ('user add root:x', 'user add reader:x', 'user grant-role root root', 'auth enable'):
        c.ctl(*command.split())
    assert re.match('note .*permission denied', data(c, '--user=reader:x'))
    assert data(c, '--user=root:x') == ''


def test_stopped_members(t):
    c = cluster(t).start()
    url = console(t, c)
    assert 'data_unverified' not in call(f'{url}/report')
    c.members[2].kill()
    c.wait(c.members[:2])
    assert re.match('note .*m3', data(c)) and 'data_unverified' in call(f'{url}/report')
    c.members[1].kill()
    assert 'quorum_lost' in findings(c)
    c.members[0].kill()
    assert 'endpoint_unreachable' in findings(c)


def test_large_database_is_hashed_on_request(t):
    c = cluster(t, size=2).start()
    for _ in range(270):
        put(c.members[0], bytes(1 << 20))
    assert re.match('note .*256 MiB', data(c)) and hash_count(c.members[0]) == 0
    assert data(c, '--hash') == ''
    print(re.findall('etcd_mvcc_hash_rev_duration_seconds_sum.*', call(f'{c.members[0].url}/metrics')))
    for m in c.members:  # resets the latency metrics, which the large writes have raised
        m.kill()
    b = Browser(t)
    b.open(console(t, c.start()))
    b.wait_text('Partly checked')
    b.wait_text('etcd does not report backups')


@pytest.mark.parametrize('is_kubeadm', [True, False])
def test_certificate_advice(t, is_kubeadm):
    """Other installers also name their CA etcd-ca, but do not repeat that as a DNS name."""
    c = cluster(t, size=1, is_tls=True)

    def issue(name, subject, *args):
        subprocess.run(['openssl', 'req', '-x509', '-days', '5', '-key', f'{name}.key', '-out', f'{name}.crt', '-subj', f'/CN={subject}',
                        *args], cwd=c.certs, check=True)

    issue('ca', 'etcd-ca', *(['-addext', 'subjectAltName=DNS:etcd-ca'] if is_kubeadm else []))
    for name in ('server', 'client'):
        issue(name, name, '-CA', 'ca.crt', '-CAkey', 'ca.key', '-addext', 'subjectAltName=IP:127.0.0.1')
    found = findings(c.start())
    for name in ('certificate_renewal_urgent', 'client_certificate_expiring'):
        assert bool(re.search('kubeadm certs renew.*static pods', found[name]['mend'])) == is_kubeadm, found
