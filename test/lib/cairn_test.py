"""Processes and temporary directories for the Python tests and benchmarks. Uses only the standard library.

test/conftest.py provides a Test as the pytest fixture `t`. Processes that a test starts are killed by PID, and no
others are touched. Timeouts such as HANG_S only detect hangs; they never assert speed.
"""
import base64
import contextlib
import json
import os
import pathlib
import random
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import unittest
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
HANG_S = 60
# The packages that may contain a program. Debian 13 moved promtool into its own.
DEBIAN_PACKAGES = {'etcd': ['etcd-server'], 'etcdctl': ['etcd-client'], 'prometheus': ['prometheus'],
                   'promtool': ['prometheus', 'promtool']}
# Commands that succeed although a member does not respond. They wait for it until their timeout.
SURVEY_COMMANDS = {'doctor', 'move-leader', 'pki', 'status', 'top', 'upgrade'}

# The developer's settings must not reach the programs under test, so they are removed from this process, once for all
# children. The harness's own variables are among them, because the server warns about unknown ones.
OUTER_ENV = {name: os.environ.pop(name) for name in list(os.environ)
             if re.fullmatch(r'(ETCD|CAIRN|GOFAIL_|AWS_).*|GOTRACEBACK|NOTIFY_SOCKET|WATCHDOG_USEC|(?i:(https?|grpc|all|no)_proxy)', name)}
# For children that download packages.
PROXY_ENV = {name: value for name, value in OUTER_ENV.items() if name.lower().endswith('_proxy')}
os.environ['CAIRNCTL_CONFIG'] = 'none'
os.umask(0o022)


def environment(*additions):
    """Returns the environment for a child process, with the variables of these dicts added. None adds nothing."""
    return {name: value for variables in (os.environ, *additions) for name, value in (variables or {}).items()}


class Skip(unittest.SkipTest):
    """Raised when a test cannot run on this machine. pytest reports the test as skipped, with the message as reason.

    tools/test/run_tests.py counts the skip as a failure unless test/allowed_skips.txt lists the reason.
    """


PORTS = range(15000, 32000)  # below the kernel's ephemeral port range
_reservations = []  # abstract Unix sockets that reserve ports


def free_port():
    """Returns an unused TCP port and reserves it against all test processes until release_ports() or exit.

    Test files run in parallel, and a stopped member must get its ports back when it restarts.
    """
    for port in random.sample(PORTS, len(PORTS)):
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f'\0cairn-test-port-{port}')
            with socket.socket() as s:
                s.bind(('127.0.0.1', port))
        except OSError:
            reservation.close()
            continue
        _reservations.append(reservation)
        return port
    raise AssertionError('no free port')


def release_ports():
    while _reservations:
        _reservations.pop().close()


def until(description, probe, secs=HANG_S, details=None):
    """Polls probe() until it returns a truthy value, and returns that value. After `secs` seconds, fails with
    `description` and the result of details().
    """
    start, pause_s = time.monotonic(), 0.01
    while (elapsed_s := time.monotonic() - start) < secs:
        if got := probe():
            return got
        time.sleep(pause_s)
        pause_s = min(1.5 * pause_s, max(0.1, elapsed_s / 10), 0.5)  # many probes start a process
    raise AssertionError(f'timed out waiting for: {description}' + (f'\n{details()}' if details else ''))


def b64(data):
    """Returns bytes or text in Base64, as text."""
    return base64.b64encode(data.encode() if isinstance(data, str) else data).decode()


def memory_mib(process):
    """Returns the anonymous resident memory of a subprocess.Popen in MiB."""
    status = pathlib.Path(f'/proc/{process.pid}/status').read_text()
    return int(status.split('RssAnon:')[1].split()[0]) / 1024


def read_existing(paths, read):
    """Returns {path: read(path)}, without the paths that a running process has removed since they were listed."""
    results = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError):
            results[path] = read(path)
    return results


def open_files(process):
    """Returns {/proc path of a file descriptor: its target} for a subprocess.Popen."""
    return read_existing(pathlib.Path(f'/proc/{process.pid}/fd').iterdir(), os.readlink)


class Server:
    """One server process, Cairn by default or a reference etcd. `args` and `env` may be changed before each start."""

    def __init__(self, t, data_dir=None, args=(), binary=None, name='default'):
        self.t = t
        self.binary = str(binary or t.bin('cairn'))
        self.name = name
        self.data_dir = pathlib.Path(data_dir or t.dir / f'{name}.etcd')
        self.client_port, self.peer_port = free_port(), free_port()
        self.args = list(args)
        self.env = {}  # added to the inherited environment
        self.process = None
        self.log_path = t.dir / f'{name}-{self.client_port}.log'

    @property
    def url(self):
        return f'http://127.0.0.1:{self.client_port}'

    @property
    def endpoint(self):
        return f'127.0.0.1:{self.client_port}'

    def command(self):
        """Returns the command line. `args` come last, so they override the defaults."""
        peer = f'http://127.0.0.1:{self.peer_port}'
        return [self.binary, '--name', self.name, '--data-dir', str(self.data_dir),
                '--listen-client-urls', self.url, '--advertise-client-urls', self.url,
                '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer,
                '--initial-cluster', f'{self.name}={peer}', *self.args]

    def start(self, wait=True, **popen_options):
        with open(self.log_path, 'ab') as log:
            self.process = subprocess.Popen(self.command(), stdout=log, stderr=log, cwd=self.t.dir,
                                            env=environment(self.env), **popen_options)
        self.t.processes.append(self.process)
        return self.wait_ready() if wait else self

    def create_without_backup(self):
        """Creates the cluster and stops it. A first start would refuse a repository that is unreadable or not empty."""
        self.args.append('--backup-to=')
        self.start().stop()
        self.args.pop()
        self.log_path.write_text('')
        return self

    def failed_start(self):
        """Starts the server, which must exit with status 1. Returns the log of that start."""
        self.log_path.write_text('')
        assert self.start(wait=False).process.wait(HANG_S) == 1, self.log()[-3000:]
        return self.log()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def until(self, description, probe, secs=HANG_S):
        """Like until(), but fails as soon as the process has exited. A failure shows the log."""
        def attempt():
            was_running = self.is_running()
            got = probe()
            assert got or was_running, f'{self.binary} exited with {self.process.returncode}:\n{self.log()[-3000:]}'
            return got
        return until(description, attempt, secs, lambda: self.log()[-3000:])

    def wait_for_log(self, text):
        self.until(f'{self.name} logs {text!r}', lambda: text in self.log())

    def probe(self, path):
        """Like get(), but returns (0, '') if the server does not respond."""
        try:
            return self.get(path, timeout=2)
        except OSError:
            return 0, ''

    def wait_ready(self, secs=HANG_S):
        """Waits until /health reports true, apart from a full quota."""
        self.until(f'{self.name} is ready', lambda: self.is_running() and 'true' in self.probe('/health?exclude=NOSPACE')[1], secs)
        return self

    def wait_listening(self):
        """Waits until /version responds. Unlike wait_ready, this works while an alarm is active."""
        self.until(f'{self.name} listens', lambda: self.is_running() and self.probe('/version')[0] == 200)
        return self

    def log(self):
        """Returns the output of all starts of this server."""
        return self.log_path.read_text(errors='replace')

    def memory_mib(self):
        """Returns the anonymous resident memory in MiB."""
        return memory_mib(self.process)

    def peak_memory_mib(self):
        """Returns the largest resident memory (RSS) since the start, in MiB."""
        return int(pathlib.Path(f'/proc/{self.process.pid}/status').read_text().split('VmHWM:')[1].split()[0]) // 1024

    def kill(self):
        """Sends SIGKILL and waits for the exit."""
        self.process.send_signal(signal.SIGKILL)
        self.process.wait(HANG_S)

    def stop(self):
        """Sends SIGTERM and returns the exit status."""
        self.process.send_signal(signal.SIGTERM)
        self.process.wait(HANG_S)
        return self.process.returncode

    def get(self, path, timeout=HANG_S, method='GET', body=None):
        """Sends an HTTP request to the client port. Returns (status, body)."""
        try:
            req = urllib.request.Request(self.url + path, body, method=method)
            with urllib.request.urlopen(req, timeout=timeout) as r:
                return r.status, r.read().decode()
        except urllib.error.HTTPError as e:
            return e.code, e.read().decode()

    def metric(self, series):
        """Returns the value of a series, given with its labels, or None."""
        found = re.search(rf'^{re.escape(series)} (\S+)$', self.get('/metrics')[1], re.M)
        return found and float(found[1])

    def ctl(self, *args, ctl='cairnctl', **kw):
        """Runs the tool `ctl` against this server. Keyword arguments and result are those of Test.run."""
        return self.t.ctl(ctl, ['--endpoints', self.endpoint], args, **kw)

    def json(self, *args, ctl='cairnctl'):
        """Runs the tool with `-w json` and returns the parsed output."""
        return json.loads(self.ctl(*args, '-w', 'json', ctl=ctl)[0])


class Test:
    """The context of one test: the build directory, a temporary directory `dir`, and the processes to kill at the
    end.
    """
    def __init__(self, build, name):
        self.build = build
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix=f'cairn-{name}-'))
        self.processes = []
        self.at_end = []  # cleanup callbacks, called after the processes have exited

    def bin(self, name):
        """Returns the path of a program: a built one, Debian's (such as 'debian-etcdctl'), or an absolute path."""
        if os.path.isabs(str(name)):
            return pathlib.Path(name)
        if str(name).startswith('debian-'):
            return self.debian_program(name.removeprefix('debian-'))
        return self.build / 'bin' / name

    def cold_reads(self):
        """Returns an environment in which half of a server's reads miss the kernel's page cache."""
        return {'LD_PRELOAD': str((self.build / 'test' / 'libcairn_cold_reads.so').resolve(strict=True))}

    def debian_program(self, name):
        """Returns the path of a program of DEBIAN_PACKAGES. The first use unpacks its package in the build directory."""
        directory = self.build / 'debian'
        for package in DEBIAN_PACKAGES[name]:
            if not (directory / package).exists():
                _, log, rc = self.run([str(ROOT / 'tools/setup/unpack_deb.sh'), str(directory), package], ok=False, env=PROXY_ENV)
                if rc == 77:
                    raise Skip(f"Debian's {name} needs a machine with apt")
                assert rc == 0, f'cannot unpack the package {package}:\n{log}'
            if (path := directory / package / 'usr/bin' / name).exists():
                return path
        raise AssertionError(f'{name} is not in the packages {DEBIAN_PACKAGES[name]}')

    def reference(self, version):
        """Returns {'etcd': path, 'etcdctl': path, 'etcdutl': path} of etcd '3.5', '3.6' or '3.7'.

        An entry of reference.OLD_RELEASES, such as '3.5.16', gives etcd and etcdutl of that patch release.
        The first use builds them, which needs Go. Tests that run in CI may use only 3.7.
        """
        import reference  # in test/interop, which the benchmarks do not all have on their path
        return reference.programs(self.build, version)

    def previous_release(self):
        """Returns the path of `cairn` of the previous release. The first use builds it, so only nightly tests may call this."""
        import reference
        return reference.previous_cairn(self.build)

    def run(self, cmd, ok=True, input=None, env=None, timeout=HANG_S * 5):
        """Runs a command in the test directory and returns (stdout, stderr, exit status). With `ok`, a nonzero status
        fails the test.
        """
        r = subprocess.run(cmd, input=input, capture_output=True, text=True, errors='surrogateescape',
                           timeout=timeout, env=environment({'ETCDCTL_API': '3'}, env), cwd=self.dir)
        if ok and r.returncode != 0:
            raise AssertionError(f'{cmd}: rc {r.returncode}\n{r.stdout}\n{r.stderr}')
        return r.stdout, r.stderr, r.returncode

    def ctl(self, program, connection_flags, args, ok=True, **kw):
        """Runs cairnctl or an etcdctl like run(). A command that must succeed gets HANG_S instead of the tool's
        timeouts of 2 and 5 s, unless `args` sets them.
        """
        is_patient = ok and not SURVEY_COMMANDS & {str(a) for a in args}
        timeouts = [f'--dial-timeout={HANG_S}s', f'--command-timeout={HANG_S}s'] if is_patient else []
        return self.run([str(self.bin(program)), *connection_flags, *timeouts, *args], ok=ok, **kw)

    def server(self, *a, **kw):
        """Returns a Server that is not yet started."""
        return Server(self, *a, **kw)

    def part(self, name):
        """Returns a Test that uses the subdirectory `name` and shares this test's cleanup."""
        other = object.__new__(Test)
        other.build, other.dir, other.processes = self.build, self.dir / name, self.processes
        other.at_end = self.at_end
        other.dir.mkdir()
        return other

    def close(self, keep):
        """Kills the processes, runs the cleanup callbacks, and removes the directory unless `keep` is set."""
        for p in self.processes:
            if p.poll() is None:
                p.kill()
                p.wait(HANG_S)
        for fn in self.at_end:
            fn()
        if not keep and not self.mounts():
            shutil.rmtree(self.dir, ignore_errors=True)

    def mounts(self):
        """Returns the mount points below the test directory. Removing the directory would delete their content."""
        with open('/proc/self/mounts') as f:
            return [line.split()[1] for line in f if line.split()[1].startswith(f'{self.dir}/')]
