# SPDX-License-Identifier: Apache-2.0
"""Compares Cairn with etcd while a member is not simply healthy.

Both clusters go through the same states. In each, the test records what etcd's Go client sees with all endpoints and
with that member alone, each field of the response headers, the health endpoints, and the values of etcd's metrics.
Every difference needs a row in EXPLAINED.
"""
import concurrent.futures
import http.client
import json
import re
import shutil
import signal
import subprocess

import pytest

from cairn_test import HANG_S, b64, free_port, until
from cluster import Cluster
from network import Network

QUOTA = 16 << 20
SILENCE_S = 4  # a call that takes longer counts as unanswered
CALLS = {'put': ('kv/put', {'key': b64('k')}), 'range': ('kv/range', {'key': b64('k')}),
         'local-range': ('kv/range', {'key': b64('k'), 'serializable': True}), 'txn': ('kv/txn', {}),
         'status': ('maintenance/status', {}), 'alarms': ('maintenance/alarm', {}), 'members': ('cluster/member/list', {}),
         'leases': ('lease/leases', {}), 'ttl': ('lease/timetolive', {'ID': 1}), 'auth': ('auth/status', {})}
PROBES = ['/health', '/health?serializable=true', '/health?exclude=NOSPACE', '/livez', '/readyz']
METRICS = ['etcd_server_has_leader', 'etcd_server_is_leader', 'etcd_server_is_learner', 'etcd_server_quota_backend_bytes',
           'etcd_server_snapshot_apply_in_progress_total', 'etcd_server_learner_promote_successes', 'etcd_debugging_auth_revision',
           'etcd_debugging_mvcc_compact_revision', 'etcd_network_active_peers', 'etcd_network_known_peers', 'etcd_cluster_version',
           'etcd_server_id']

# A pattern for "state: observation", and why Cairn differs.
EXPLAINED = {
    r'starting: (/health.*|/livez|etcd_\w+( of the follower)?|status|members)': 'It answers probes and diagnosis, so that a survivor can be saved.',
    r'starting: (put|range|local-range|txn|alarms|leases|ttl|auth)': 'The gateway fails at once instead of hanging. It serves no keys.',
    r'.*: etcd_debugging_(disk_backend_commit|store)_.*': "These describe the phases of bbolt and the v2 store, which Cairn does not have.",
    r'.*: etcd_network_known_peers': 'etcd keeps a removed member with the value 0. The sum is the same.',
    r'(learner|after|near|above).*: etcd_\w*snap(shot)?_\w+ of the \w+|learner: etcd_\w*mvcc\w*_put_.*':
        'etcd sends the new member a snapshot. Cairn still has the whole log, and sends that.',
    r'.*: etcd_network_(peer_round_trip|disconnected_peers|peer_\w+_failures).*': 'They depend on when a probe runs or a connection is replaced.',
    r'.*: etcd_server_(slow_|heartbeat_send_failures).*': 'They depend on the load of the machine.',
    r'(learner|after|near|above).*: etcd_server_proposals_failed_total of the follower|learner: etcd_server_request_duration.*':
        "etcd also counts a member's own requests, such as the publication of its URLs.",
    r'above the quota: (put|all endpoints|alarms|etcd_debugging_server_alarms.*)':
        'Within the reserve, existing keys can be updated, so that Kubernetes can compact. The alarm would forbid that.',
}


def request(m, path, body=None, token=None):
    """Returns (status, text), or (0, 'no answer')."""
    connection = http.client.HTTPConnection(m.client_host, m.client_port, timeout=SILENCE_S)
    try:
        connection.request('GET' if body is None else 'POST', path, None if body is None else json.dumps(body),
                           {'Authorization': token} if token else {})
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException):
        return 0, 'no answer'
    finally:
        connection.close()


class Observer:
    """Takes one cluster through the states. `m` is the member under observation, a follower."""

    def __init__(self, c, network, etcdctl):
        self.c, self.network, self.etcdctl = c.start(), network, etcdctl
        self.leader = c.leader()
        self.m = next(m for m in c.members if m is not self.leader)
        self.others = [m for m in c.members if m is not self.m]
        self.seen, self.login, self.token = {}, [], None

    def admin(self, *args, **options):
        return self.c.ctl(*args, *self.login, members=self.others, **options)[0]

    def go_client(self, members, *args):
        _, error, rc = self.c.ctl(*args, *self.login, f'--command-timeout={SILENCE_S}s', f'--dial-timeout={SILENCE_S}s',
                                  ctl=self.etcdctl, members=members, ok=False)
        return 'ok' if rc == 0 else re.sub('.*(deadline exceeded|DeadlineExceeded).*', 'no answer', error.splitlines()[-1])

    def call(self, name):
        """Returns the error, or which fields of the header agree with the member's status, and which other fields are set."""
        path, body = CALLS[name]
        status, text = request(self.m, f'/v3/{path}', body, self.token)
        if status != 200:
            return text if status == 0 else (status, json.loads(text)['message'])
        now = json.loads(request(self.m, '/v3/maintenance/status', {}, self.token)[1])
        own = {**now['header'], 'raft_term': now['raftTerm']}
        fields = {field: 'own' if value == own.get(field) else 'other' for field, value in json.loads(text).get('header', {}).items()}
        return fields, sorted(json.loads(text))

    def probe(self, path):
        status, text = request(self.m, path)
        return status, sorted(re.findall(r'\[-\](\w+)', text)) or text.strip()

    def observe(self, state, is_avoided=True):
        """`is_avoided`: the result for a client with all endpoints does not depend on its random choice."""
        seen, metrics = {}, request(self.m, '/metrics')[1]
        for name in METRICS:
            seen[name] = sorted(float(value) for value in re.findall(rf'^{name}(?:{{.*}})? (\S+)$', metrics, re.M))
        for role, text in ('follower', metrics), ('leader', request(self.leader, '/metrics')[1]):
            for name, value in re.findall(r'^(etcd_\w+)(?<!_bucket)(?<!_sum)(?:{.*})? (\S+)$', text, re.M):
                if float(value) > 0:
                    seen[f'{name} of the {role}'] = 'above 0'
        if is_avoided:
            seen['all endpoints'] = {self.go_client(None, 'put', 'k', 'v') for _ in range(12)}
        seen['go put'], seen['put'] = self.go_client([self.m], 'put', state, 'v'), self.call('put')
        with concurrent.futures.ThreadPoolExecutor(20) as pool:
            reads = {**{name: pool.submit(self.call, name) for name in CALLS if name != 'put'},
                     **{path: pool.submit(self.probe, path) for path in PROBES},
                     **{f'go get {kind}': pool.submit(self.go_client, [self.m], 'get', 'k', f'--consistency={kind}') for kind in 'ls'}}
        seen.update({name: read.result() for name, read in reads.items()})
        self.seen.update({f'{state}: {name}': value for name, value in seen.items()})

    def restart(self):
        self.m.log_path.write_text('')
        self.m.start()

    def cut_off_and_starting(self):
        self.network.cut(self.m, 'p')
        until('no leader', lambda: self.m.metric('etcd_server_has_leader') == 0)
        self.observe('cut off', is_avoided=False)
        self.m.kill()
        self.restart()
        until('several elections', lambda: self.m.log().count('is starting a new election') >= 4 or 'ready to serve' in self.m.log())
        self.observe('starting')
        self.network.heal(self.m, 'p')
        self.c.wait()

    def stopping_and_catching_up(self):
        self.m.process.send_signal(signal.SIGTERM)
        self.m.wait_for_log('closing etcd server')
        self.seen['stopping: all endpoints'] = {self.go_client(None, 'put', 'k', 'v') for _ in range(12)}
        self.seen['stopping: exit status'] = self.m.process.wait(HANG_S)
        self.fill(0.5)
        device = ['dev', self.network.wire(self.m, 'p'), 'root']
        subprocess.run(['tc', 'qdisc', 'add', *device, 'tbf', 'rate', '1mbit', 'burst', '16kb', 'latency', '50ms'], check=True)
        self.restart()
        self.m.wait_for_log('elected leader')
        self.observe('catching up')
        subprocess.run(['tc', 'qdisc', 'del', *device], check=True)
        self.c.wait()

    def joining(self):
        def change(*args):
            return until(args, lambda: self.admin('member', *args, ok=False))
        change('remove', self.m.name)
        self.seen['removed: exit status'] = self.m.process.wait(HANG_S)
        shutil.rmtree(self.m.data_dir)
        change('add', self.m.name, '--learner', f'--peer-urls={self.m.peer_url}')
        self.m.initial = ('existing', self.c.initial_cluster())
        self.restart()
        self.m.wait_for_log('ready to serve')
        self.observe('learner')
        change('promote', self.m.name)
        self.c.wait()
        self.observe('after a change of members')

    def fill(self, share):
        """Writes until a database has this share of the quota, or a write is rejected."""
        running = [m for m in self.c.members if m.is_running()]
        for n in range(2000):
            if max(m.metric('etcd_mvcc_db_total_size_in_bytes') for m in running) >= share * QUOTA:
                return
            if request(running[0], '/v3/kv/put', {'key': b64(f'fill/{share}/{n}'), 'value': b64('x' * 60000)}, self.token)[0] == 429:
                return
            for m in running:
                request(m, '/v3/maintenance/hash', {}, self.token)  # commits the database

    def run(self):
        self.observe('healthy')
        self.cut_off_and_starting()
        self.stopping_and_catching_up()
        self.joining()
        for command in 'user add root:old', 'user grant-role root root', 'auth enable', 'user passwd root --interactive=false --user=root:old':
            self.admin(*command.split(), input='new\n')
        self.login = ['--user=root:new']
        self.token = json.loads(request(self.m, '/v3/auth/authenticate', {'name': 'root', 'password': 'new'})[1])['token']
        self.observe('after a change of users')
        self.fill(0.94)
        self.observe('near the quota')
        self.fill(2)
        self.observe('above the quota')
        return self.seen


@pytest.mark.nightly
def test_every_difference_is_explained(t):
    reference, results = t.reference('3.7'), []
    for name, binary in ('etcd', reference['etcd']), ('cairn', t.bin('etcd')):
        c = Cluster(t.part(name), binary=binary, args=[f'--quota-backend-bytes={QUOTA}', '--bcrypt-cost=4'])
        with Network(c) as network:
            results.append(Observer(c, network, reference['etcdctl']).run())
    etcd, cairn = results
    different = [key for key in etcd | cairn if etcd.get(key) != cairn.get(key)]
    print(f'{len(etcd | cairn)} observations, {len(different)} differ')
    unexplained = []
    for key in different:
        reason = next((reason for pattern, reason in EXPLAINED.items() if re.fullmatch(pattern, key)), None)
        print(f'{key}\n    etcd:  {etcd.get(key)}\n    Cairn: {cairn.get(key)}\n    {reason}')
        unexplained += [] if reason else [key]
    assert not unexplained


@pytest.mark.ci
@pytest.mark.parametrize('has_proxy', [False, True])
def test_each_go_watcher_continues_or_sees_an_error(t, has_proxy):
    """etcd's proxy serves both users on one stream, with the token of the first."""
    reference, s = t.reference('3.7'), t.server(args=['--bcrypt-cost=4']).start()
    for name in 'root', 'alice':
        s.ctl('user', 'add', f'{name}:secret')
        s.ctl('role', 'add', name)
        s.ctl('user', 'grant-role', name, name)
    s.ctl('role', 'grant-permission', 'alice', 'read', 'k')
    s.ctl('auth', 'enable')
    endpoint = f'127.0.0.1:{free_port()}' if has_proxy else s.endpoint

    def background(name, *command):
        with open(t.dir / name, 'w') as out:
            t.processes.append(subprocess.Popen(command, stdout=out, stderr=out, cwd=t.dir))
        return t.dir / name

    def admin(*args, **options):
        return s.ctl(*args, '--user=root:secret', **options)

    def await_text(path, text, value):
        until(f'{text} in {path.name}', lambda: admin('put', 'k', value) and text in path.read_text(), details=path.read_text)

    if has_proxy:
        background('proxy', reference['etcd'], 'grpc-proxy', 'start', f'--endpoints={s.endpoint}', f'--listen-addr={endpoint}')
    outputs = []
    for name in 'alice', 'root':
        outputs.append(background(name, reference['etcdctl'], f'--endpoints={endpoint}', f'--dial-timeout={HANG_S}s', f'--user={name}:secret', 'watch', 'k'))
        await_text(outputs[-1], 'first', 'first')
    alice, root = outputs
    admin('user', 'passwd', 'alice', '--interactive=false', input='secret\n')
    for path in outputs:
        await_text(path, 'second', 'second')
    admin('user', 'revoke-role', 'alice', 'alice')
    await_text(alice, 'compacted' if has_proxy else 'permission denied', 'third')
    await_text(root, 'compacted' if has_proxy else 'third', 'third')
    assert 'third' not in alice.read_text()
