"""etcd and Cairn on copies of one data directory, and the generator that sends both the same requests."""
import json
import os
import pathlib
import shutil
import subprocess
import time
import urllib.request

import reference
from cairn_test import HANG_S, free_port

HERE = pathlib.Path(__file__).resolve().parent
SEED = int(os.environ.get('DIFF_SEED', '1'))
# Must match leaseFirst and leaseCount in gen.go. The leases outlive any run.
LEASES = range(1001, 1005)
LEASE_TTL_S = 1_000_000_000
# Coverage is enforced only for runs of at least this many requests.
CHECKED_REQUESTS = 20000


def generator(t):
    out = t.build / 'interop' / 'interop-diff'
    out.parent.mkdir(parents=True, exist_ok=True)
    newest = max(f.stat().st_mtime for f in (HERE / 'diff').rglob('*'))
    if not out.exists() or out.stat().st_mtime < newest:
        reference.go_build(HERE / 'diff', out, '.')
    return out


class Pair:
    """etcd and Cairn on copies of one data directory.

    Both advertise the same addresses, so that the Hash of the whole database can be compared.
    """

    def __init__(self, t, etcd, version):
        self.t, self.version, self.number = t, version, 0
        self.advertised = [f'http://127.0.0.1:{free_port()}' for _ in range(2)]
        prefix = 'experimental-compaction' if version == '3.5' else 'compaction'
        self.theirs = self.server(etcd, prefix)
        # etcd computes a hash at every compaction, even if the compaction hash check is disabled.
        self.ours = self.server(t.bin('cairn'), 'compaction')
        self.base = self.make_base()

    def server(self, binary, prefix, *more):
        client, peer = self.advertised
        # Compact in small batches, so that hash requests can arrive while a compaction is running.
        return self.t.server(binary=binary, args=[
            '--unsafe-no-fsync', '--advertise-client-urls', client, '--initial-advertise-peer-urls', peer,
            '--initial-cluster', f'default={peer}', f'--{prefix}-batch-limit', '20',
            f'--{prefix}-sleep-interval', '10ms', *more])

    def make_base(self):
        s = self.theirs
        s.data_dir = self.t.dir / 'base.etcd'
        s.start()
        for lease in LEASES:
            gateway(s, '/v3/lease/grant', {'ID': lease, 'TTL': LEASE_TTL_S})
        wait_storage_version(s, self.version)
        s.stop()
        return s.data_dir

    def fresh(self):
        """Starts both servers on new copies of the base directory, with new ports."""
        self.number += 1
        for s, side_name in ((self.theirs, 'theirs'), (self.ours, 'ours')):
            s.data_dir = self.t.dir / f'{side_name}-{self.number}.etcd'
            shutil.copytree(self.base, s.data_dir)
            s.client_port, s.peer_port = free_port(), free_port()
        self.start()

    def start(self):
        for s in (self.theirs, self.ours):
            s.start(wait=False)
        for s in (self.theirs, self.ours):
            s.wait_listening()

    def restart(self, how):
        for s in (self.theirs, self.ours):
            s.kill() if how == 'kill' else s.stop()
        self.start()

    def drop(self):
        for s in (self.theirs, self.ours):
            if s.process.poll() is None:
                s.kill()
            shutil.rmtree(s.data_dir, ignore_errors=True)


def gateway(server, path, body):
    req = urllib.request.Request(server.url + path, data=json.dumps(body).encode(), method='POST')
    with urllib.request.urlopen(req, timeout=HANG_S) as r:
        return json.loads(r.read())


def wait_storage_version(server, version):
    """Waits for the storage version, which etcd 3.6 and later write a few seconds after startup."""
    end = time.monotonic() + HANG_S
    while time.monotonic() < end:
        status = gateway(server, '/v3/maintenance/status', {})
        if version == '3.5' or status.get('storageVersion', '').startswith(version):
            return
        time.sleep(0.1)
    raise AssertionError(f'no storage version: {status}')


def run_generator(t, binary, pair, args):
    """Runs the generator and restarts the servers when it requests that. Returns (exit status, output)."""
    cmd = [str(binary), '-reference', pair.theirs.endpoint, '-ours', pair.ours.endpoint, *args]
    p = subprocess.Popen(cmd, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd=t.dir,
                         errors='replace')
    t.processes.append(p)
    text = []
    for line in p.stdout:
        if line.startswith('@restart'):
            pair.restart(line.split()[1])
            p.stdin.write('\n')
            p.stdin.flush()
        else:
            text.append(line)
    return p.wait(HANG_S), ''.join(text)
