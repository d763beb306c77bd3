# SPDX-License-Identifier: Apache-2.0
"""Part of large_store.py: measures the cost of operations on a large member.

There is one row for each operation whose cost once grew with the database size: finding free extents, a long-lived
reader, compaction, HashKV, an uncached get, and adding a member.
"""
import pathlib
import shutil
import time

import h2client
from bench import cpu_of, peak_reset, revision, status_mib
from bench_space import BUSY_STALLS, STALLS
from bench_watch import metric
from cairn_test import until

MIB = 1 << 20
HANG_S = 7200
DEAD_MAX, LARGE_PUTS, LARGE_VALUE, GETS = 1_000_000, 20_000, 8000, 2000
REVISION = 'etcd_debugging_mvcc_current_revision'
COMMITS = 'etcd_disk_backend_commit_duration_seconds'


def io_of(pid):
    """Returns /proc/PID/io. read_bytes counts bytes read from the disk, and rchar counts bytes requested."""
    return {name: int(n) for name, n in (line.split(': ') for line in pathlib.Path(f'/proc/{pid}/io').read_text().splitlines())}


class ResourceUsage:
    """Measures a server's resource usage from the time of construction."""

    def __init__(self, server):
        self.server, self.pid = server, server.process.pid
        peak_reset(self.pid)
        self.before = self.read()

    def read(self):
        return {'s': time.monotonic(), 'cpu': cpu_of(self.server), 'peak': status_mib(self.pid, 'VmHWM'), **io_of(self.pid),
                **{name: metric(self.server, name) for name in (STALLS, BUSY_STALLS, f'{COMMITS}_sum', f'{COMMITS}_count')}}

    def since(self):
        return {name: n - self.before[name] for name, n in self.read().items()}


class Work:
    """The operations. `run` is the Run of large_store.py; `drop_cache` evicts a server's files from the page cache."""

    def __init__(self, run, server, drop_cache):
        self.run, self.server, self.drop_cache, self.keys = run, server, drop_cache, run.size.keys

    def ctl(self, *args):
        return self.server.ctl('--command-timeout', f'{HANG_S}s', *args, timeout=HANG_S)[0]

    def row(self, label, work, more=lambda _: ''):
        usage = ResourceUsage(self.server)
        work()
        d = usage.since()
        print(f'| {label} | {d["s"]:.1f} s | {d["cpu"]:.1f} s | {d["rchar"] / MIB:.0f} MiB | {d["peak"]:.0f} MiB | '
              f'{d[STALLS]:.0f} ({d[BUSY_STALLS]:.0f}) | {more(d)} |', flush=True)

    def compact(self):
        self.ctl('compact', str(revision(self.server)), '--physical')

    def put_large(self):
        self.run.load(self.server, '--op', 'put', '--prefix', 'large/', '--value', LARGE_VALUE, '--streams', 1, '--count', LARGE_PUTS)

    def put_during_snapshot(self):
        reader = h2client.Client(self.server.client_port)
        stream = reader.call('/etcdserverpb.Maintenance/Snapshot', b'')
        # then stop reading, so that flow control stalls it
        reader.read_until(lambda *_: reader.data_bytes.get(stream, 0) > 0)
        self.put_large()
        reader.close()
        # lets the reader's pages be freed
        self.run.load(self.server, '--op', 'put', '--prefix', 'large/', '--secs', 1, '--streams', 1)

    def get_cold(self):
        self.run.load(self.server, '--op', 'get', '--seed', 2, '--keys', self.keys, '--value', 1, '--streams', 1, '--count', GETS)

    def join(self, other):
        added = self.ctl('member', 'add', other.name, '--learner', f'--peer-urls=http://127.0.0.1:{other.peer_port}')
        other.args += ['--initial-cluster-state', 'existing', '--initial-cluster', added.split('ETCD_INITIAL_CLUSTER="')[1].split('"')[0]]
        other.start(wait=False)
        want = revision(self.server)
        until('the new member catches up', lambda: other.process.poll() is not None or metric(other, REVISION) >= want, HANG_S)
        assert other.process.poll() is None, other.log()[-2000:]

    def new_member(self):
        size = metric(self.server, 'etcd_mvcc_db_total_size_in_bytes')
        if shutil.disk_usage(self.run.data).free < 1.5 * size:
            print(f'| a new member catches up | SKIPPED: needs {1.5 * size / (1 << 30):.0f} GiB of disk | | | | | |')
            return
        other = self.run.t.server(name='joiner', args=self.server.args)
        self.row('a new member catches up', lambda: self.join(other), lambda d: f'{size / d["s"] / 1e6:.0f} MB/s, including startup')
        self.ctl('member', 'remove', other.name)
        other.stop()
        shutil.rmtree(other.data_dir)

    def all(self):
        def commits(d):
            return f'a commit takes {d[f"{COMMITS}_sum"] / d[f"{COMMITS}_count"] * 1000:.0f} ms'
        dead = min(self.keys // 10, DEAD_MAX)
        print('| operation | time | CPU | bytes read | extra memory | loop iterations above 5 ms (CPU-bound) | |\n|---|---|---|---|---|---|---|')
        self.run.load(self.server, '--op', 'put', '--keys', self.keys, '--count', dead)
        self.row(f'compaction of {dead} records from all over the file', self.compact)
        self.row(f'{LARGE_PUTS} puts of {LARGE_VALUE} bytes into the freed pages', self.put_large, commits)
        self.row('the same during a stalled snapshot, and its release', self.put_during_snapshot, commits)
        self.ctl('del', 'large/', '--prefix')
        self.row('compaction of those', self.compact)
        self.row('HashKV', lambda: self.ctl('endpoint', 'hashkv'))
        self.drop_cache(self.server)
        self.row(f'{GETS} uncached gets', self.get_cold, lambda d: f'{d["read_bytes"] / GETS / 1024:.0f} KiB read from disk per get')
        self.new_member()
        print(flush=True)
