"""`cairnctl restore` and `rejoin` beside members without a supervisor, with their settings in the environment, as in a pod."""
import re
import subprocess
import time

from backups import repository
from cairn_test import HANG_S, environment, until
from join import JoinCluster

REJOIN = r'Run on each: cairnctl rejoin (\w+)'


def bootstrapped(t, size=3, **variables):
    """Returns a running cluster with these settings, in which the key k is `old`. snapshot.db has that state."""
    c = JoinCluster(t, size)
    for m in c.members:
        m.env = dict(variables)
        m.start()
    c.ctl('bootstrap')
    c.wait().ctl('put', 'k', 'old')
    c.ctl('snapshot', 'save', 'snapshot.db')
    return c


def value(c, key='k'):
    return c.wait().ctl('get', key, '--print-value-only')[0].strip()


class Command:
    """Runs cairnctl in the background. `stdin` is a path or the answers. `variables` override the member's settings."""

    def __init__(self, m, *args, stdin='', **variables):
        t = m.t
        self.member, self.path = m, t.dir / f'output-{time.monotonic_ns()}'
        if isinstance(stdin, str):
            (answers := self.path.with_suffix('.in')).write_text(stdin)
            stdin = answers
        settings = {'ETCD_NAME': m.name, 'ETCD_DATA_DIR': str(m.data_dir), 'CAIRN_JOIN': m.join or m.cluster.join_list(),
                    'CAIRN_PKI_DIR': str(m.pki_dir), 'ETCD_LISTEN_CLIENT_URLS': m.url, 'ETCDCTL_ENDPOINTS': m.url,
                    'PATH': '/nonexistent'}  # it must not find this machine's systemd
        for name, setting in re.findall(r'--(backup-[\w-]+|compatibility-version)=(\S+)', ' '.join([*m.cluster.args, *m.args])):
            settings['CAIRN_' + name.upper().replace('-', '_')] = setting
        with open(self.path, 'w') as out, open(stdin) as source:
            self.process = subprocess.Popen([t.bin('cairnctl'), *map(str, args)], stdin=source, stdout=out, stderr=out, cwd=t.dir,
                                            env=environment(settings, m.env, variables))
        t.processes.append(self.process)

    def details(self):
        return self.path.read_text() + self.member.log()[-3000:]

    def expect(self, pattern):
        """Waits until the output matches, and returns the match."""
        def search():
            has_ended = self.process.poll() is not None
            found = re.search(pattern, self.path.read_text())
            assert found or not has_ended, f'no {pattern!r} in\n{self.details()}'
            return found
        return until(pattern, search, 2 * HANG_S, self.details)

    def wait(self, status=0):
        """Returns the output after the command has ended."""
        until('the command ends', lambda: self.process.poll() is not None, 2 * HANG_S, self.details)
        assert self.process.returncode == status, self.details()
        return self.path.read_text()

    def kill(self):
        self.process.kill()
        self.process.wait()

    def rejoin(self, members):
        """Runs the command that this restore prints beside each of `members`."""
        for m in members:
            Command(m, 'rejoin', self.expect(REJOIN)[1]).wait()
        return self


def with_backup(t, size=3, **variables):
    c = bootstrapped(t, size, CAIRN_BACKUP_TO=repository(t)[1], CAIRN_BACKUP_INTERVAL='1s', **variables)
    c.ctl('backup', 'wait')
    return c


def refused(m, text, *args, **options):
    out = Command(m, 'restore', *args, **options).wait(1)
    assert text in out and not list(m.data_dir.glob('restore.[mnp]*')), out


def lose_all(c):
    """Deletes all data, and starts the empty machines."""
    for m in c.members:
        m.wipe()
    for m in c.members:
        m.start()
    for m in c.members:
        m.wait_for_reason('no member responds')
    return c


def restore_lost(c, *args):
    """Restores a cluster whose machines are all empty, by default to the newest recovery point. Returns the output."""
    return Command(c.members[0], 'restore', '--yes', *(args or ['--to=latest'])).wait()
