"""The cluster that `cairnctl install` creates, on simulated machines with real systemd."""
import contextlib
import ctypes
import json
import re
import time

from cairn_test import ROOT, until
from machines import ADMIN
from operations import BUILT_IN, CLUSTER, HANG_S, INSTALL, MEMBERS, Run, note_executed

# The machines have no ssh. They share /srv, where each gets a home directory.
SCP = r'''cat > /usr/local/bin/scp <<'EOF'
#!/bin/bash
target=${3#root@10.0.0.}
mkdir -p /srv/m${target%:*} && cp -r "$2" /srv/m${target%:*}/${target#*:}
EOF
chmod +x /usr/local/bin/scp; mkdir /srv/backups'''
DATA = '/var/lib/cairn/default'
RESTORE = 'how-to/restore.md'


class Background:
    """A command that runs on a machine, with `answers` as its input."""

    def __init__(self, r, name, command, answers=('yes',)):
        self.r, self.name, self.path = r, name, r.site.shared / f'output-{time.monotonic_ns()}'
        self.path.touch()
        r.at(name, f'''(printf '%s\\n' {" ".join(answers)} | {command} & echo $! > {self.path.name}.pid; wait $! && s=0 || s=$?; echo "exit $s"
                       ) > {self.path.name} 2>&1 < /dev/null &''')

    def expect(self, pattern):
        """Waits until the output matches, and returns the match."""
        def search():
            text = self.path.read_text()
            found = re.search(pattern, text, re.M)
            assert found or not re.search(r'exit \d+\n', text), f'no {pattern!r} in\n{text}'
            return found
        return until(pattern, search, HANG_S, lambda: self.path.read_text() + self.r.site[self.name].log()[-3000:])

    def wait(self, status=0):
        """Returns the output after the command has ended."""
        return self.expect(f'exit {status}$').string

    def kill(self):
        self.r.at(self.name, f'kill -9 $(cat {self.path.name}.pid)')
        self.wait(137)


class Installed(Run):
    """Machines with Cairn installed, and without openssl."""

    def __init__(self, t, names=MEMBERS):
        super().__init__(t, BUILT_IN, names=names, has_systemd=True)
        self.members = [name for name in names if name in MEMBERS]
        self.run(self.blocks(INSTALL, 1)[0], on=[ADMIN, *names], cwd=str(ROOT))
        for name in (ADMIN, *names):
            self.at(name, 'rm /usr/bin/openssl; rm -r /etc/cairn')  # the packages do not create this directory
        self.admin(SCP)

    def start_all(self):
        """Runs the seven commands, and configures the client. Returns the output of the last one."""
        copy, install, bootstrap = self.blocks(CLUSTER, 3, 'Install the members')
        self.prepare_admin()
        self.run(copy)
        for name in ('m1', 'm2'):
            self.run(install._replace(mark=name), cwd=f'/srv/{name}')
        return self.run(bootstrap, cwd='/srv/m3')

    def json(self, *args):
        return json.loads(self.admin(f'cairnctl {" ".join(args)} -w json')[0])

    def revision(self):
        return self.json('get', 'x')['header']['revision']

    def lose(self, *names, restarts=False):
        """Kills the members and destroys their data."""
        for name in names:
            self.site[name].kill()
        for name in names:
            self.at(name, f'rm -r {DATA}' + '; systemctl start --no-block cairn' * restarts)

    def restore(self, command, rejoining=('m2', 'm3')):
        """Runs a command or block on m1, and the command that it prints on `rejoining`. Returns its output."""
        run = Background(self, 'm1', command if isinstance(command, str) else note_executed(command).text)
        for name in rejoining:
            self.at(name, run.expect(f'Waiting for .*{name}.* Run on each: (.*)\n')[1])
        print(output := run.wait())
        return output

    @contextlib.contextmanager
    def network(self):
        """Moves this thread, and the threads and processes that it starts, to the admin machine's network."""
        with open('/proc/thread-self/ns/net') as own, open(f'/proc/{self.site[ADMIN].holder.pid}/ns/net') as admin:
            assert ctypes.CDLL(None).setns(admin.fileno(), 0) == 0
            try:
                yield
            finally:
                assert ctypes.CDLL(None).setns(own.fileno(), 0) == 0
