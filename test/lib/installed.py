"""The cluster that `cairnctl install` creates, on simulated machines with real systemd."""
import contextlib
import ctypes
import re
import time

from cairn_test import until
from machines import ADMIN
from operations import BUILT_IN, HANG_S, MEMBERS, Run, note_executed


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
    """Machines with real systemd, on which Cairn is installed."""

    def __init__(self, t, names=MEMBERS, setup=BUILT_IN):
        super().__init__(t, setup, names=names, has_systemd=True)
        self.install_programs()

    def restore(self, command, rejoining=('m2', 'm3'), rejoin_flags=''):
        """Runs a command or block on m1, and the command that it prints on `rejoining`. Returns its output."""
        run = Background(self, 'm1', command if isinstance(command, str) else note_executed(command).text)
        for name in rejoining:
            self.at(name, run.expect(f'Waiting for .*{name}.* Run on each: (.*)\n')[1] + rejoin_flags)
        print(output := run.wait())
        assert '--without is not' not in output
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
