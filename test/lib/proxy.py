"""The gateway and grpc-proxy processes."""
import json
import signal
import subprocess

from cairn_test import HANG_S, free_port, until

READY = {'gateway': 'ready to proxy client requests', 'grpc-proxy': 'started gRPC proxy'}


class Proxy:
    """A running gateway or grpc-proxy process."""

    def __init__(self, t, kind, endpoints, *args, port=None, scheme='', binary=None):
        self.t, self.port = t, port or free_port()
        self.address = f'127.0.0.1:{self.port}'
        self.url = scheme + self.address
        self.log_path = t.dir / f'{kind}-{self.port}.log'
        cmd = [str(binary or t.bin('cairn')), kind, 'start', '--listen-addr', self.address, '--endpoints', endpoints, *args]
        if kind == 'grpc-proxy' and '--advertise-client-url' not in args:
            cmd += ['--advertise-client-url', self.url]
        with open(self.log_path, 'wb') as log:
            self.process = subprocess.Popen(cmd, stdout=log, stderr=log, cwd=t.dir)
        t.processes.append(self.process)
        until('the proxy starts or exits', lambda: READY[kind] in self.log() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log()

    def log(self):
        return self.log_path.read_text(errors='replace')

    def ctl(self, *args, ok=True, input=None, flags=()):
        return self.t.run([str(self.t.bin('cairnctl')), '--endpoints', self.url, *flags, *args], ok=ok, input=input)

    def json(self, *args):
        return json.loads(self.ctl(*args, '-w', 'json')[0])

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(HANG_S) == -signal.SIGTERM
