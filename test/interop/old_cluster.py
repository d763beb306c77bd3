"""Runs real etcd releases through a history of operations, to produce data directories like those of an old cluster.

A history is a list of steps. Each step is a tuple: the name of a method of OldCluster, then its arguments.
random_history() derives one from a seed. The steps are reproducible; elections and the IDs of added members are not.

The members' URLs are stored in the directories, so they cannot come from free_port(). Each cluster has its own
loopback address instead, which is derived from its name and locked against other test processes.
"""
import base64
import concurrent.futures
import hashlib
import http.client
import json
import random
import re
import socket
import time

from cairn_test import HANG_S, b64, until
from cluster import Cluster, Member

RELEASES = ['3.4', '3.5.0', '3.5.4', '3.5.9', '3.5.16', '3.6.0']  # '3.4' is Debian 12's 3.4.23
CLIENT_PORTS, PEER_PORTS, UPDATED_PEER_PORTS = 12000, 12100, 12200  # below cairn_test.PORTS
ELECTION_MS = 300
FLAGS = ['--heartbeat-interval=30', f'--election-timeout={ELECTION_MS}', '--pre-vote=true', '--bcrypt-cost=4',
         '--strict-reconfig-check=false']  # the check would delay each membership change by 5 s
NO_SNAPSHOT = 100000  # the default --snapshot-count of etcd 3.4 and 3.5
MAX_MEMBERS = 4
REQUEST_S = 3  # a request that was sent to a failed leader is retried after this time
# The errors of a repeated request whose first attempt took effect.
ALREADY_DONE = re.compile('already exist|member not found|lease not found|can only promote a learner|has been compacted')


ALL_KEYS = {'key': b64('\0'), 'range_end': b64('\0')}


def request(host, port, method, path, body=None, timeout=REQUEST_S):
    """Sends one HTTP request with a JSON body. Returns (status, text), with status 0 if there is no response."""
    connection = http.client.HTTPConnection(host, port, timeout=timeout)
    try:
        connection.request(method, path, None if body is None else json.dumps(body))
        response = connection.getresponse()
        return response.status, response.read().decode()
    except (OSError, http.client.HTTPException) as e:
        return 0, repr(e)
    finally:
        connection.close()


class GatewayMember(Member):
    """A member named m<number>, with the fixed address of its cluster and a client for the JSON gateway."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.client_host = self.peer_host = cluster.host
        self.client_port, self.peer_port = CLIENT_PORTS + int(name[1:]), PEER_PORTS + int(name[1:])
        self.log_path = cluster.t.dir / f'{name}.log'
        self.is_learner = False
        self.is_lagging = False  # it was down during the last writes

    def retry(self, port, method, path, body=None, accepted=None):
        """Repeats a request until it succeeds or its error matches `accepted`. Returns the response's text."""
        end = time.monotonic() + HANG_S
        while time.monotonic() < end:
            assert self.is_running(), f'{self.name} exited with {self.process.poll()}:\n{self.log()[-2000:]}'
            status, text = request(self.client_host, port, method, path, body)
            if status == 200 or (accepted and accepted.search(text)):
                return text
            time.sleep(0.03)
        raise AssertionError(f'{self.name}: {path} keeps failing: {text}\n{self.log()[-2000:]}')

    def call(self, path, **body):
        return json.loads(self.retry(self.client_port, 'POST', '/v3/' + path, body))

    def change(self, path, **body):
        """Like call(), for a request that fails if it is repeated."""
        self.retry(self.client_port, 'POST', '/v3/' + path, body, ALREADY_DONE)

    def peer_get(self, path, body=None):
        """Uses the peer port, which also responds on a learner and without a quorum."""
        return json.loads(self.retry(self.peer_port, 'GET', path, body))

    def status(self):
        return self.call('maintenance/status')


class FixedCluster(Cluster):
    """A cluster on the loopback address that belongs to `name`. `members` are those that should be in it now."""

    def __init__(self, t, name):
        super().__init__(t, size=0, args=FLAGS)
        a, b, c = hashlib.sha256(name.encode()).digest()[:3]
        self.host = f'127.{1 + a % 254}.{b}.{1 + c % 254}'

    def lock_address(self):
        """Waits until no other test uses the address, and holds it until this test ends."""
        lock = socket.socket(socket.AF_UNIX)
        self.t.at_end.append(lock.close)

        def try_lock():
            try:
                lock.bind(f'\0cairn-test-address-{self.host}')
                return True
            except OSError:
                return False
        until(f'another test releases {self.host}', try_lock, 10 * HANG_S)

    def voters(self):
        return [m for m in self.members if not m.is_learner]

    def running(self):
        return [m for m in self.members if m.is_running()]

    def voter(self):
        """Returns the first running voter."""
        return next(m for m in self.voters() if not m.is_lagging)

    def settle(self, members=None):
        """Waits until the members (default: all that are not lagging) have applied every committed entry."""
        members = members or [m for m in self.members if not m.is_lagging]
        voters = [m for m in members if not m.is_learner]
        for m in voters:
            m.call('kv/range', key=b64('k'))
        index = max(int(m.status()['raftIndex']) for m in voters)
        for m in members:
            until(f'{m.name} applies entry {index}', lambda: int(m.status().get('raftAppliedIndex', 0)) >= index)

    def shut_down(self, how):
        """Ends the running members with 'kill' (SIGKILL) or 'stop' (SIGTERM)."""
        for m in self.running():
            getattr(m, how)()


def line_of(release):
    return release[:3]


def etcd_programs(t, release):
    """Returns the server of a release and its tool for `snapshot restore`."""
    if release == '3.4':
        return t.bin('debian-etcd'), t.bin('debian-etcdctl')
    programs = t.reference(release)
    return programs['etcd'], programs['etcdutl']


class OldCluster(FixedCluster):
    """A cluster of one old etcd release. The methods after run() are the steps of a history."""

    def __init__(self, t, name):
        super().__init__(t, name)
        self.release = None
        self.rng = random.Random(name)
        self.leases = []

    def new_member(self, name):
        m = GatewayMember(self, name)
        m.binary = str(etcd_programs(self.t, self.release)[0])
        return m

    def member(self, name):
        return next(m for m in self.members if m.name == name)

    def id_of(self, m):
        return m.status()['header']['member_id']

    def start_all(self):
        for m in self.members:
            m.start()
        self.wait_for_version()

    def wait_for_version(self):
        for m in self.members:
            until(f'{m.name} reports cluster version {line_of(self.release)}',
                  lambda: line_of(json.loads(m.retry(m.client_port, 'GET', '/version'))['etcdcluster']) == line_of(self.release))

    def run(self, step, *args):
        """Runs one step, and waits until the members have applied it."""
        print('step:', step, *args, flush=True)
        getattr(self, step)(*args)
        self.settle()
        # A member writes its commit index only with the next entry. Without one, SIGKILL could undo the step.
        self.voter().call('kv/put', key=b64('step'), value=b64(step))
        self.settle()

    def create(self, release, snapshot_count, *names):
        self.release = release
        self.args.append(f'--snapshot-count={snapshot_count}')
        self.members = [self.new_member(name) for name in names]
        self.start_all()

    def write(self, count):
        """Puts and deletes keys. Some are attached to a lease."""
        for _ in range(count):
            key = b64(f'key{self.rng.randrange(20)}')
            if self.rng.random() < 0.2:
                self.voter().call('kv/deleterange', key=key)
            else:
                self.voter().call('kv/put', key=key, value=b64(f'{self.rng.random()}'), lease=self.rng.choice([0, *self.leases]))

    def fill_log(self, count):
        """Appends entries that change nothing, so that the log grows and the database stays small."""
        m = self.voter()
        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(lambda _: m.call('kv/deleterange', key=b64('missing')), range(count)))

    def compact(self):
        revision = int(self.voter().status()['header']['revision'])
        self.voter().change('kv/compaction', revision=max(revision - 2, 1), physical=True)

    def grant_lease(self, lease):
        self.voter().change('lease/grant', ID=lease, TTL=86400 + lease)
        self.voter().call('kv/put', key=b64(f'leased{lease}'), lease=lease)
        self.leases.append(lease)

    def revoke_lease(self, lease):
        self.voter().change('lease/revoke', ID=lease)
        self.leases.remove(lease)

    def add_user(self, name):
        m = self.voter()
        m.change('auth/role/add', name=f'{name}-role')
        m.call('auth/role/grant', name=f'{name}-role', perm={'permType': 'READWRITE', 'key': b64(name), 'range_end': b64('z')})
        m.change('auth/user/add', name=name, password='secret')
        m.call('auth/user/grant', user=name, role=f'{name}-role')

    def add_voter(self, name, is_learner=False):
        m = self.new_member(name)
        m.is_learner = is_learner
        self.voter().change('cluster/member/add', peerURLs=[m.peer_url], isLearner=is_learner)
        for other in self.members:  # the new member checks its flags against the list of any of them
            until(f'{other.name} lists {name}', lambda: m.peer_url in str(other.peer_get('/members')))
        self.members.append(m)
        m.initial = ('existing', self.initial_cluster())
        m.start()

    def add_learner(self, name):
        self.add_voter(name, is_learner=True)

    def promote(self, name):
        m = self.member(name)
        self.voter().change('cluster/member/promote', ID=self.id_of(m))
        m.is_learner = False

    def update(self, name):
        """Moves a member to another peer port."""
        m = self.member(name)
        port = max(UPDATED_PEER_PORTS, *(other.peer_port for other in self.members)) + 1
        self.voter().call('cluster/member/update', ID=self.id_of(m), peerURLs=[f'http://{self.host}:{port}'])
        self.settle()
        m.stop()
        m.peer_port = port
        m.start()

    def remove(self, name):
        m = self.member(name)
        member_id = self.id_of(m)
        self.members.remove(m)
        if m.status().get('leader') == member_id:  # a removed leader may exit before the others learn of the commit
            request(self.host, m.client_port, 'POST', '/v3/maintenance/transfer-leadership', {'targetID': self.id_of(self.voter())})
        self.voter().change('cluster/member/remove', ID=member_id)
        self.settle()
        m.kill()

    def crash(self, name):
        """Kills a member immediately after a write, and restarts it."""
        self.write(1)
        self.member(name).kill()
        self.member(name).start()

    def fall_behind(self, name):
        """Kills a member and leaves it down. Only steps that write data may follow."""
        self.member(name).kill()
        self.member(name).is_lagging = True

    def upgrade(self, release):
        """Upgrades one member at a time."""
        self.release = release
        for m in self.members:
            m.stop()
            m.binary = str(etcd_programs(self.t, release)[0])
            m.start()
            self.settle()
        self.wait_for_version()

    def restore(self, *names):
        """Saves a snapshot, and restores it as a cluster of new members with this release's tool."""
        m, file = self.voter(), self.t.dir / 'snapshot.db'
        chunks = m.retry(m.client_port, 'POST', '/v3/maintenance/snapshot', {}).splitlines()
        file.write_bytes(b''.join(base64.b64decode(json.loads(chunk)['result']['blob']) for chunk in chunks))
        self.shut_down('kill')
        self.members = [self.new_member(name) for name in names]
        for m in self.members:
            self.t.run([str(etcd_programs(self.t, self.release)[1]), 'snapshot', 'restore', str(file), '--name', m.name,
                        '--data-dir', str(m.data_dir), '--initial-cluster', self.initial_cluster(),
                        '--initial-advertise-peer-urls', m.peer_url])
        self.start_all()

    def force_new_cluster(self, name):
        m = self.member(name)
        m.stop()
        self.shut_down('kill')
        self.members = [m]
        m.args = ['--force-new-cluster']
        m.start()
        m.args = []
        self.settle()
        for x in m.peer_get('/members'):  # old releases remove only the voters
            if x.get('isLearner') and x['peerURLs'] != [m.peer_url]:
                m.change('cluster/member/remove', ID=str(x['id']))


def random_history(seed):
    """Returns the history of a seed. Consecutive seeds start with consecutive RELEASES."""
    rng = random.Random(seed)
    release = RELEASES[seed % len(RELEASES)]
    unused = (f'm{i}' for i in range(1, 100))
    voters, learner, leases = [next(unused) for _ in range(rng.choice([1, 1, 3]))], None, []
    history = [('create', release, rng.choice([NO_SNAPSHOT, NO_SNAPSHOT, 5, 20]), *voters), ('write', 5)]
    for number in range(1, rng.randint(5, 9)):
        members = voters + ([learner] if learner else [])
        # etcd 3.6.0 reverts a `member update` that 3.5 did not store in the database, and the cluster breaks.
        allows_3_6 = release != '3.4' and not any(step[0] == 'update' for step in history)
        newer = [r for r in RELEASES[RELEASES.index(release) + 1:] if r != '3.6.0' or allows_3_6]
        has_room = len(members) < MAX_MEMBERS
        weights = {'add_voter': 2 * has_room, 'add_learner': 5 * (has_room and not learner), 'promote': 10 * bool(learner),
                   'update': 2, 'remove': 2 * (len(members) > 1), 'crash': 2, 'upgrade': 2 * bool(newer), 'restore': 1,
                   'force_new_cluster': 1}
        step = rng.choices(list(weights), list(weights.values()))[0]
        if step == 'add_voter':
            voters.append(next(unused))
            args = voters[-1:]
        elif step == 'add_learner':
            learner = next(unused)
            args = [learner]
        elif step == 'promote':
            voters, args, learner = members, [learner], None
        elif step == 'remove':
            args = [rng.choice(members if len(voters) > 1 else [learner])]
            voters, learner = [v for v in voters if v not in args], None if learner in args else learner
        elif step == 'upgrade':
            release = rng.choice(newer)
            args = [release]
        elif step == 'restore':
            voters, learner = [next(unused) for _ in range(rng.choice([1, 3]))], None
            args = voters
        elif step == 'force_new_cluster':
            voters, learner = [rng.choice(voters)], None
            args = voters
        else:
            args = [rng.choice(members)]
        history.append((step, *args))

        data_steps = [('write', rng.randint(1, 15)), ('compact',), ('add_user', f'user{number}'), ('grant_lease', number)]
        history.append(rng.choice(data_steps + [('revoke_lease', lease) for lease in leases[:1]]))
        if history[-1][0] == 'grant_lease':
            leases.append(number)
        elif history[-1][0] == 'revoke_lease':
            leases.pop(0)
    if len(voters) >= 3 and rng.random() < 0.5:
        history += [('fall_behind', rng.choice(voters)), ('write', 15)]
    return history
