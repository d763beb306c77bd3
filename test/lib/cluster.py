"""Multi-process clusters of Cairn or etcd members for tests, over plaintext or TLS with client certificates."""
import http.client
import json
import os
import pathlib
import pwd
import shutil
import ssl
import subprocess
import time

from cairn_test import HANG_S, ROOT, Server, Skip, until


class Member(Server):
    """A Server that belongs to a Cluster."""
    def __init__(self, cluster, name, binary=None, data_dir=None, args=()):
        super().__init__(cluster.t, data_dir=data_dir, args=args, binary=binary, name=name)
        self.cluster = cluster
        self.user = None
        self.initial = None  # (initial cluster state, initial cluster) for a joining member
        self.client_host = self.peer_host = '127.0.0.1'
        self.prefix = []  # command prefix, such as `ip netns exec NAME`

    @property
    def scheme(self):
        return 'https' if self.cluster.certs else 'http'

    @property
    def url(self):
        return f'{self.scheme}://{self.client_host}:{self.client_port}'

    @property
    def peer_url(self):
        return f'{self.scheme}://{self.peer_host}:{self.peer_port}'

    def command(self):
        c = self.cluster
        state, members = self.initial or ('new', c.initial_cluster())
        cmd = [*self.prefix, self.binary, '--name', self.name, '--data-dir', str(self.data_dir),
               '--listen-client-urls', self.url, '--advertise-client-urls', self.url,
               '--listen-peer-urls', self.peer_url, '--initial-advertise-peer-urls', self.peer_url,
               '--initial-cluster', members, '--initial-cluster-token', c.token,
               '--initial-cluster-state', state]
        if c.certs:
            s = str(c.certs)
            cmd += ['--cert-file', s + '/server.crt', '--key-file', s + '/server.key', '--client-cert-auth',
                    '--trusted-ca-file', s + '/ca.crt', '--peer-cert-file', s + '/server.crt',
                    '--peer-key-file', s + '/server.key', '--peer-client-cert-auth',
                    '--peer-trusted-ca-file', s + '/ca.crt']
        return cmd + [*c.args, *self.args]

    def start(self, wait=False):
        """Starts the process without waiting, because readiness needs a quorum. Use Cluster.wait."""
        kw = {}
        if self.user is not None:
            kw = {'user': self.user, 'group': pwd.getpwnam(self.user).pw_gid, 'extra_groups': []}
        return super().start(wait=False, **kw)


class Cluster:
    """Members m1 to m<size>, not yet started.

    `binary` is one path or a list with one entry per member. `args` apply to all members. `names` adds subject
    alternative names to the certificates.
    """
    def __init__(self, t, size=3, is_tls=False, binary=None, args=(), token='tkn', names=''):
        self.t = t
        self.token = token
        self.args = list(args)
        self.certs = None
        if is_tls:
            if shutil.which('openssl') is None:
                raise Skip('openssl is not installed')
            self.certs = t.dir / 'certs'
            subprocess.run([str(ROOT / 'tools/setup/certs.sh'), str(self.certs), names], check=True)
        binaries = binary if isinstance(binary, list) else [binary] * size
        self.members = [Member(self, f'm{i + 1}', binary=binaries[i]) for i in range(size)]

    def initial_cluster(self):
        """Returns the value of --initial-cluster."""
        return ','.join(f'{m.name}={m.peer_url}' for m in self.members)

    def start(self):
        for m in self.members:
            m.start()
        return self.wait()

    def wait(self, members=None):
        """Waits until these members (default: all) serve a linearizable read."""
        members = members or self.members

        def is_healthy():
            for m in members:
                assert m.is_running(), f'{m.name} exited with {m.process.poll()}:\n' + m.log()[-3000:]
            return self.ctl('endpoint', 'health', members=members, ok=False)[2] == 0
        until('the members are healthy', is_healthy, details=lambda: '\n'.join(m.log()[-1500:] for m in members))
        return self

    def flags(self, members=None):
        """Returns the client flags for these members: TLS files, then --endpoints."""
        f = []
        if self.certs:
            s = str(self.certs)
            f = ['--cacert', s + '/ca.crt', '--cert', s + '/client.crt', '--key', s + '/client.key']
        return f + ['--endpoints', ','.join(m.url for m in members or self.members)]

    def ctl(self, *args, ctl='cairnctl', members=None, ok=True, input=None):
        """Runs the tool against these members (default: all). Returns (stdout, stderr, exit status)."""
        return self.t.ctl(ctl, self.flags(members), args, ok=ok, input=input)

    def json(self, *args, ctl='cairnctl', members=None):
        """Runs the tool with `-w json` and returns the parsed output."""
        return json.loads(self.ctl(*args, '-w', 'json', ctl=ctl, members=members)[0])

    def status(self, members=None):
        """Returns {client URL: Status} for the members that respond."""
        out = {}
        for m in members or self.members:
            r = self.ctl('endpoint', 'status', '-w', 'json', members=[m], ok=False)
            if r[2] == 0:
                out[m.url] = json.loads(r[0])[0]['Status']
        return out

    def leader(self):
        """Waits for a member that reports itself as leader and returns it."""
        def is_leader(m):
            s = m.is_running() and self.status([m]).get(m.url)
            return s and s.get('leader') == s['header']['member_id']
        return until('a leader', lambda: next(filter(is_leader, self.members), None))

    def hashes(self, members=None, ctl='cairnctl', rev=0):
        """Returns (hash, compact revision) of each member at one revision, by default the current one."""
        members = members or self.members
        wants_stored = rev == 0
        if rev == 0:
            rev = self.json('get', 'x', members=members)['header']['revision']
        out = []
        for m in members:
            # A compaction revision is answered from a cache that a restart clears. Revision 0 never is.
            request_rev = 0 if wants_stored else rev
            for _ in range(300):
                r = self.ctl('endpoint', 'hashkv', f'--rev={request_rev}', '-w', 'json', ctl=ctl, members=[m], ok=False)
                at = request_rev or (json.loads(r[0])[0]['HashKV']['header']['revision'] if r[2] == 0 else 0)
                if r[2] == 0 and at == rev:
                    break
                if at > rev:
                    request_rev = rev
                else:
                    time.sleep(0.1)
            assert r[2] == 0 and at == rev, r
            h = json.loads(r[0])[0]['HashKV']
            out.append((h['hash'], h.get('compact_revision', 0)))
        return out

    def assert_equal(self, members=None):
        """Asserts that the members have the same hash, and returns it. Retries if a compaction ran between the
        requests.
        """
        for _ in range(100):
            h = self.hashes(members)
            if len({rev for _, rev in h}) == 1:
                break
        assert len(set(h)) == 1, h
        return h[0]


def service_user(name='nobody'):
    """Returns an unprivileged user to run members as, or None if this process is not root."""
    return name if os.getuid() == 0 else None


def chown(path, user):
    """Recursively gives the path to the user."""
    subprocess.run(['chown', '-R', f'{user}:', str(pathlib.Path(path))], check=True)


def lose(members):
    for m in members:
        if m.is_running():
            m.kill()
    for m in members:
        shutil.rmtree(m.data_dir, ignore_errors=True)


def https_get(m, path):
    """Sends a GET request over TLS with a client certificate. Returns (status, body)."""
    certs = m.cluster.certs
    tls = ssl.create_default_context(cafile=certs / 'ca.crt')
    tls.load_cert_chain(certs / 'client.crt', certs / 'client.key')
    c = http.client.HTTPSConnection('127.0.0.1', m.client_port, timeout=HANG_S, context=tls)
    c.request('GET', path)
    r = c.getresponse()
    return r.status, r.read().decode()
