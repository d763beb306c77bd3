"""Members with a pinned compatibility version."""
import hashlib
import json

import image
from cairn_test import until

VARIABLE = 'CAIRN_COMPATIBILITY_VERSION'


def pinned(server, pin):
    server.env = {VARIABLE: pin}
    return server


def versions(server):
    """Returns the minor versions of the member and of its cluster, such as ('3.6', '3.5')."""
    v = json.loads(server.get('/version')[1])
    return v['etcdserver'][:3], v['etcdcluster'][:3]


def wait_for_versions(members, member_version, cluster_version):
    until(f'version {member_version} in a {cluster_version} cluster',
          lambda: all(versions(m) == (member_version, cluster_version) for m in members))


def files(directory):
    """Returns the modification time and checksum of everything in a directory."""
    return {str(p): (p.stat().st_mtime_ns, p.is_file() and hashlib.sha256(p.read_bytes()).hexdigest())
            for p in [directory, *directory.rglob('*')]}


def with_file(server, extra=''):
    """Makes the server read its settings, and the lines `extra`, from a configuration file."""
    command = type(server).command(server)
    path = server.t.dir / 'config.yaml'
    path.write_text(''.join(f'{flag[2:]}: {value}\n' for flag, value in zip(command[1::2], command[2::2])) + extra)
    server.command = lambda: [server.binary, '--config-file', str(path), *server.args]
    return server


def check_built_in_pin(t, programs):
    """Runs the programs of the 3.5 image, given as {etcd's name: bytes}, with an empty environment."""
    for name, data in programs.items():
        (t.dir / name).write_bytes(data)
        (t.dir / name).chmod(0o755)
    version = image.etcd_versions()['3.5']
    for tool in ('etcdctl', 'etcdutl'):
        assert t.run(['env', '-i', f'./{tool}', 'version'])[0] == f'{tool} version: {version}\nAPI version: 3.5\n'
    s = pinned(t.server(binary=t.bin('etcd')), '3.5').start()
    wait_for_versions([s], '3.5', '3.5')
    s.stop()
    s.binary = str(t.dir / 'etcd')
    for command in (s.command(), with_file(s).command()):
        s.command = lambda: ['env', '-i', *command]
        assert t.run([*s.command(), '--version'])[0].startswith(f'etcd Version: {version}\n')
        s.start().ctl('put', 'a', '1')
        # A cluster never exceeds the version that its members report.
        wait_for_versions([s], '3.5', '3.5')
        s.stop()
