"""Two PostgreSQL nodes with Patroni and vip-manager. Use them inside name_server.private_namespaces().

The programs are those of Debian 13 and run in a chroot, because the vip-manager of Debian 12 needs etcd's v2 API.
"""
import json
import shutil
import subprocess

from cairn_test import HANG_S, PROXY_ENV, ROOT, Skip, free_port, until
from pki import pki

RELEASE = 'trixie'
PROGRAMS = ['patroni', 'postgresql-17', 'vip-manager2']
PATH = '/usr/lib/postgresql/17/bin:/usr/sbin:/usr/bin:/sbin:/bin'
ADDRESS = '192.0.2.10'
LEADER_KEY = '/service/db/leader'
PASSWORD = 'secret'
UID = 65534  # of the user postgres
FAILOVER_S = 5 * HANG_S


def unpack(t):
    """Returns the root directory of the programs. The first use downloads them."""
    root = t.build / 'interop' / f'patroni-{RELEASE}'
    _, err, rc = t.run([ROOT / 'tools/setup/unpack_debian.sh', root, RELEASE, *PROGRAMS, 'python3-etcd', 'iproute2'], ok=False, env=PROXY_ENV,
                       timeout=30 * HANG_S)
    if rc == 77:
        raise Skip("Patroni is installed with apt and Debian's archive keys")
    assert rc == 0, err
    return root


def versions(root):
    return ', '.join(' '.join(words) for words in map(str.split, (root / 'versions').read_text().splitlines()) if words[0] in PROGRAMS)


class Node:
    """One database machine. Its name is also that of the network interface to which vip-manager adds the address."""

    def __init__(self, databases, name):
        self.databases, self.t, self.name = databases, databases.t, name
        self.port, self.api_port, self.processes = free_port(), free_port(), {}

    def spawn(self, program, user, settings, *args):
        """Runs a program in its own PID namespace, so that kill() also ends its children."""
        root = self.databases.root
        (self.databases.dir / f'{self.name}-{program}.yml').write_text(json.dumps(settings))
        # The shell remains as process 1, because a change of user would cancel --kill-child.
        command = ['unshare', '--pid', '--ipc', '--kill-child', f'--mount-proc={root}/proc', 'sh', '-c', '"$@"; exit', 'sh',
                   'chroot', f'--userspec={user}', root, program, *args, f'/srv/{self.name}-{program}.yml']
        with open(self.t.dir / f'{self.name}-{program}.log', 'a') as log:
            self.processes[program] = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                                       env={'PATH': PATH, 'HOME': '/srv', 'PYTHONPYCACHEPREFIX': '/srv/pycache'})
        self.t.processes.append(self.processes[program])

    def kill(self, program):
        process = self.processes.pop(program)
        process.kill()
        process.wait()

    def start_patroni(self):
        self.spawn('patroni', 'postgres', {
            'scope': 'db', 'name': self.name,
            'restapi': {'listen': f'127.0.0.2:{self.api_port}', 'connect_address': f'127.0.0.2:{self.api_port}'},
            'etcd3': {'hosts': [m.endpoint for m in self.databases.cluster.members], 'protocol': 'https', 'username': 'patroni',
                      'password': PASSWORD, 'cacert': '/srv/ca.crt', 'cert': '/srv/app.crt', 'key': '/srv/app.key'},
            'bootstrap': {'dcs': {'ttl': 25, 'loop_wait': 1, 'retry_timeout': 12, 'maximum_lag_on_failover': 1 << 30},
                          'initdb': ['no-sync', {'wal-segsize': '1'}]},
            'watchdog': {'mode': 'off'},
            'postgresql': {
                'listen': f'0.0.0.0:{self.port}', 'connect_address': f'127.0.0.2:{self.port}', 'data_dir': f'/srv/{self.name}',
                'authentication': {'superuser': {'username': 'postgres'}, 'replication': {'username': 'replicator'}},
                'pg_hba': ['host all,replication all all trust'], 'basebackup': ['no-sync', {'checkpoint': 'fast'}],
                'remove_data_directory_on_diverged_timelines': True,
                'parameters': {'unix_socket_directories': '', 'fsync': 'off', 'shared_buffers': '8MB'}}})

    def start_vip_manager(self):
        self.spawn('vip-manager', 'root', {
            'ip': ADDRESS, 'netmask': 32, 'interface': self.name, 'trigger-key': LEADER_KEY, 'trigger-value': self.name,
            'dcs-type': 'etcd', 'dcs-endpoints': [m.url for m in self.databases.cluster.members], 'etcd-user': 'vip',
            'etcd-password': PASSWORD, 'etcd-ca-file': '/srv/ca.crt', 'etcd-cert-file': '/srv/app.crt', 'etcd-key-file': '/srv/app.key'},
            '--config')

    def sql(self, statement, host='127.0.0.1'):
        """Returns the output, or None if the statement fails."""
        out, _, rc = self.t.run(['chroot', self.databases.root, 'psql', '-XAt', '-h', host, '-p', str(self.port), '-U', 'postgres',
                                 '-c', statement], ok=False, env={'PATH': PATH})
        return out.strip() if rc == 0 else None

    def has_address(self):
        return ADDRESS in self.t.run(['ip', 'address', 'show', 'dev', self.name])[0]


class Databases:
    """Creates the users and enables authentication in `cluster`, a running PkiCluster. The nodes are not yet started."""

    def __init__(self, cluster, root):
        self.cluster, self.t, self.root, self.dir = cluster, cluster.t, root, cluster.t.dir / 'databases'
        self.nodes, self.rows = [Node(self, 'pg1'), Node(self, 'pg2')], 0
        self.create_credentials()
        self.prepare_machines()

    def create_credentials(self):
        for user, permission in (('patroni', 'readwrite'), ('vip', 'read')):
            self.cluster.ctl('user', 'add', f'{user}:{PASSWORD}')
            self.cluster.ctl('role', 'add', user)
            self.cluster.ctl('role', 'grant-permission', user, permission, '/service/', '--prefix')
            self.cluster.ctl('user', 'grant-role', user, user)
        self.cluster.ctl('user', 'add', 'root', '--no-password')
        self.cluster.ctl('auth', 'enable')
        pki(self.t, 'issue', 'app', '--no-common-name', f'--out={self.dir}')
        shutil.copy(self.cluster.dir / 'member/ca.crt', self.dir)

    def prepare_machines(self):
        (self.root / 'etc/passwd').write_text(f'root:x:0:0::/srv:/bin/sh\npostgres:x:{UID}:{UID}::/srv:/bin/sh\n')
        (self.root / 'etc/hosts').write_text('127.0.0.1 localhost\n')
        (self.root / 'srv').mkdir(exist_ok=True)
        self.t.run(['chown', '-R', f'{UID}:{UID}', self.dir])
        self.t.run(['mount', '--bind', self.dir, self.root / 'srv'])
        self.t.run(['mount', '--bind', '/dev', self.root / 'dev'])
        for path in ('dev/shm', 'tmp'):
            self.t.run(['mount', '-t', 'tmpfs', 'none', self.root / path])
        self.t.run(['ip', 'link', 'add', 'pg1', 'type', 'veth', 'peer', 'name', 'pg2'])
        for number, node in enumerate(self.nodes, 1):
            self.t.run(['ip', 'address', 'add', f'192.0.2.{number}/32', 'dev', node.name])  # for vip-manager's ARP announcements
            self.t.run(['ip', 'link', 'set', node.name, 'up'])

    def logs(self):
        return '\n'.join(f'--- {path.name}\n{path.read_text()[-2500:]}' for path in sorted(self.t.dir.glob('pg?-*.log')))

    def until(self, description, probe):
        def attempt():
            assert all(p.poll() is None for node in self.nodes for p in node.processes.values()), f'a program has exited\n{self.logs()}'
            return probe()
        return until(description, attempt, FAILOVER_S, self.logs)

    def check(self):
        """Writes a row through the address, which only one node may have. Waits until each running node has all rows, and
        returns the primary.
        """
        self.rows += 1
        insert = f'create table if not exists t (n int primary key); insert into t values ({self.rows}) on conflict do nothing'

        def write():
            holders = [node for node in self.nodes if node.has_address()]
            return len(holders) == 1 and holders[0].sql(insert, ADDRESS) and holders[0]
        primary = self.until('only the primary has the address', write)
        running = [node for node in self.nodes if 'patroni' in node.processes]
        self.until('replication', lambda: all(node.sql('select count(*) from t') == str(self.rows) for node in running))
        return primary

    def other(self, node):
        return self.nodes[1 - self.nodes.index(node)]

    def fail_over(self):
        """Kills Patroni and PostgreSQL on the primary, but not its vip-manager. The node then returns as an empty replica."""
        old = self.check()
        old.kill('patroni')
        assert self.check() is self.other(old)
        shutil.rmtree(self.dir / old.name)
        old.start_patroni()
