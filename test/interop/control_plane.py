"""Starts Kubernetes control plane components on Cairn or etcd members.

Provides kube-apiserver, kube-controller-manager, and client-go programs (kube/client) that act as controllers and
kubelets.

The programs are installed from conda-forge. For another version, build them with kube/build.sh into one directory,
and set CAIRN_KUBE_APISERVER to the path of kube-apiserver.
"""
import http.client
import json
import pathlib
import ssl
import subprocess
import sys
import time
import types

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / 'lib'), str(HERE)]
import conda
import reference
from cairn_test import HANG_S, OUTER_ENV, Skip, free_port

NS = '/api/v1/namespaces/default'
TOKEN = 'a-token-of-the-test'


def apiserver_program(t):
    return pathlib.Path(OUTER_ENV.get('CAIRN_KUBE_APISERVER') or conda.kubernetes(t.build) / 'kube-apiserver')


class ApiServer:
    """A kube-apiserver backed by `members` (Server or Member objects). Uses TLS if they do."""

    def __init__(self, t, members, args=()):
        self.t, self.port = t, free_port()
        program = apiserver_program(t)
        d = t.dir / f'kube-{self.port}'
        d.mkdir()
        subprocess.run(['openssl', 'genrsa', '-out', str(d / 'sa.key'), '2048'], check=True, capture_output=True)
        (d / 'tokens.csv').write_text(f'{TOKEN},admin,1,system:masters\n')
        self.log_path = d / 'log'
        self.cmd = [
            program, '--etcd-servers', ','.join(m.url for m in members), *self.etcd_certs(members[0]), '--cert-dir', str(d),
            '--secure-port', str(self.port), '--bind-address', '127.0.0.1', '--authorization-mode', 'AlwaysAllow',
            '--token-auth-file', str(d / 'tokens.csv'), '--service-account-issuer', 'https://test',
            '--service-account-key-file', str(d / 'sa.key'), '--service-account-signing-key-file', str(d / 'sa.key'),
            '--service-cluster-ip-range', '10.0.0.0/24', '--event-ttl', '1h',
            '--disable-admission-plugins', 'ServiceAccount', *args]
        self.start()

    @classmethod
    def on_machines(cls, r):
        """Starts one in front of `r`, an Installed cluster. The caller must be in r.network()."""
        pki = r.site.shared / 'pki'
        return cls(r.t, [types.SimpleNamespace(url=f'https://10.0.0.{i}:2379') for i in (1, 2, 3)],
                   ['--advertise-address=10.0.0.100', f'--etcd-cafile={pki}/member/ca.crt', f'--etcd-certfile={pki}/admin.pem',
                    f'--etcd-keyfile={pki}/admin.pem'])

    @staticmethod
    def etcd_certs(member):
        certs = getattr(getattr(member, 'cluster', None), 'certs', None)
        if certs is None:
            return []
        return ['--etcd-cafile', f'{certs}/ca.crt', '--etcd-certfile', f'{certs}/client.crt', '--etcd-keyfile',
                f'{certs}/client.key']

    @property
    def url(self):
        return f'https://127.0.0.1:{self.port}'

    def start(self):
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen(self.cmd, stdout=log, stderr=log, cwd=self.t.dir)
        self.t.processes.append(self.process)
        end = time.monotonic() + 2 * HANG_S
        while time.monotonic() < end and self.process.poll() is None:
            try:
                if self.call('GET', '/readyz')[0] == 200:
                    return
            except OSError:
                pass
            time.sleep(0.2)
        raise AssertionError('not ready: ' + self.log()[-4000:])

    def log(self):
        return self.log_path.read_text(errors='replace')

    def kubeconfig(self):
        """Writes a kubeconfig file, and returns its path."""
        config = self.log_path.with_name('kubeconfig')
        config.exists() or config.write_text(json.dumps({
            'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'c',
            'clusters': [{'name': 'c', 'cluster': {'server': self.url, 'insecure-skip-tls-verify': True}}],
            'users': [{'name': 'u', 'user': {'token': TOKEN}}],
            'contexts': [{'name': 'c', 'context': {'cluster': 'c', 'user': 'u'}}]}))
        return config

    def connection(self):
        return http.client.HTTPSConnection('127.0.0.1', self.port, timeout=HANG_S,
                                           context=ssl._create_unverified_context())

    def call(self, method, path, body=None):
        """Sends one request and returns (HTTP status, decoded JSON or text)."""
        c = self.connection()
        c.request(method, path, json.dumps(body) if body is not None else None,
                  {'Authorization': f'Bearer {TOKEN}', 'Content-Type': 'application/json'})
        r = c.getresponse()
        text = r.read()
        c.close()
        return r.status, json.loads(text) if r.headers.get_content_type() == 'application/json' else text.decode()

    def ok(self, method, path, body=None):
        """Returns the response body. Retries on 500, 503 and 504, which a member restart can cause."""
        end = time.monotonic() + HANG_S
        while True:
            status, r = self.call(method, path, body)
            if status < 300:
                return r
            assert status in (500, 503, 504) and time.monotonic() < end, (status, r)
            time.sleep(0.1)


def config_map(i, value):
    return {'metadata': {'name': f'cm-{i:04}'}, 'data': {'v': str(value), 'fill': 'x' * 2000}}


class Client:
    """A kube/client process. It exits when its standard input is closed."""

    def __init__(self, t, *args):
        program = reference.kube_client(t.build)
        self.log_path = t.dir / f'kube-client-{len(t.processes)}.log'
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen([program, *args, TOKEN], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                            text=True, cwd=t.dir)
        t.processes.append(self.process)


class Informers(Client):
    """A controller's informer caches, connected to one apiserver."""

    def __init__(self, api):
        super().__init__(api.t, 'informers', api.url)

    def report(self):
        """Returns {resource: {'cache': ..., 'events': ...}}. Both values map object names to resource versions."""
        self.process.stdin.write('\n')
        self.process.stdin.flush()
        line = self.process.stdout.readline()
        assert line, self.log_path.read_text()[-3000:]
        return json.loads(line)


class Kubelets(Client):
    """Simulates a scheduler and the kubelets of 50 nodes. Pods start and terminate immediately."""

    def __init__(self, apis):
        super().__init__(apis[0].t, 'kubelets', ','.join(api.url for api in apis))


class ControllerManager:
    """A kube-controller-manager that runs these controllers."""

    def __init__(self, api, controllers='deployment-controller,replicaset-controller', elects=False):
        program = apiserver_program(api.t).with_name('kube-controller-manager')
        if not program.exists():
            raise Skip(f'missing program: {program}')
        with open(api.t.dir / 'controllers.log', 'ab') as log:
            self.process = subprocess.Popen(
                [program, '--kubeconfig', api.kubeconfig(), '--controllers', controllers,
                 f'--leader-elect={elects}', '--secure-port=0', '--kube-api-qps=2000', '--kube-api-burst=4000',
                 '--concurrent-deployment-syncs=20', '--concurrent-replicaset-syncs=20'],
                stdout=log, stderr=log, cwd=api.t.dir)
        api.t.processes.append(self.process)

    def stop(self):
        self.process.kill()
        self.process.wait()
