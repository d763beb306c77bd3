# SPDX-License-Identifier: Apache-2.0
"""The parts of bench_recovery.py that read a continuous backup. etcd has nothing to compare with."""
import os
import pathlib
import re
import shutil
import subprocess
import time

from backups import repository
from cairn_test import environment, until
from grpc_client import Client
from long_log import long_log
from shell_restore import REJOIN, Command, bootstrapped
from tiny_s3 import KEYS

POD_BYTES = 6500
PODS = b'/registry/pods/prod/web-'
RUNS = 3
LATENCY_S = 0.025
IN_FLIGHT = 32


def peak_mib(process):
    """Waits until the process has succeeded, and returns its peak memory."""
    peak = 0
    while process.poll() is None:
        if found := re.search(r'VmHWM:\s*(\d+)', pathlib.Path(f'/proc/{process.pid}/status').read_text()):
            peak = int(found[1]) >> 10
        time.sleep(0.02)
    assert process.returncode == 0, process.args
    return peak


def segments_from_s3(t, pods):
    """A quiet cluster: each segment has one write."""
    for count in (1500, 10_000):
        s3, _ = long_log(t, count, os.urandom(1000))
        s3.reject = lambda handler, body: time.sleep(LATENCY_S)
        for _ in range(RUNS):
            start = time.monotonic()
            mib = peak_mib(subprocess.Popen([t.bin('cairnctl'), 'backup', 'get', 'out.db', s3.url], cwd=t.dir, env=environment(KEYS),
                                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            print(f'{count} segments from S3 at {LATENCY_S * 1000:.0f} ms per request: {time.monotonic() - start:.2f} s '
                  f'(limit {count * LATENCY_S / IN_FLIGHT:.2f} s), {mib} MiB')
            (t.dir / 'out.db').unlink()


def write_pods(m, count):
    """Waits for the member, writes the pods and waits until they are backed up."""
    admin = m.cluster.dir / 'admin.pem'
    await_success(m, 'put', 'k', 'v')
    client = Client(m.client_port, tls=(m.cluster.dir / 'member/ca.crt', admin, admin))
    client.fill(PODS, count, os.urandom(POD_BYTES))
    client.close()
    await_success(m, 'backup', 'wait')


def await_success(m, *command):
    until(' '.join(command), lambda: m.ctl(*command, ok=False)[2] == 0, 600)


def restore_latest(t, pods):
    """1,000 pods change after the command has read the backup. The first run has the pods in the change log, the others in a
    base backup."""
    c = bootstrapped(t, CAIRN_BACKUP_TO=repository(t)[1], CAIRN_BACKUP_INTERVAL='1s')
    m1, m2, m3 = c.members
    write_pods(m1, pods)
    for _ in range(RUNS):
        await_success(m1, 'backup', 'wait')
        restore = Command(m1, 'restore', '--yes', '--to=latest')
        restore_id = restore.expect(REJOIN)[1]
        write_pods(m2, 1000)
        restore.rejoin([m2])
        start = time.monotonic()
        rejoin = Command(m3, 'rejoin', restore_id)
        restore.expect('(?s)Run on each.*Reading ')
        fenced_s = time.monotonic() - start
        restore.expect('Starting cluster')
        committed_s = time.monotonic() - start
        await_success(m1, 'put', 'k', 'v', '--dial-timeout=200ms', '--command-timeout=500ms')
        print(f'last rejoin to first write, {(m1.data_dir / "member/snap/db").stat().st_size / 1e6:.0f} MB: {time.monotonic() - start:.2f} s '
              f'(fenced at {fenced_s:.2f} s, committed at {committed_s:.2f} s), {peak_mib(restore.process)} MiB', flush=True)
        rejoin.wait()
        for old in [path for m in c.members for path in m.data_dir.glob('restore.old-*')]:
            shutil.rmtree(old)
