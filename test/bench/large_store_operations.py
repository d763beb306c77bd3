# SPDX-License-Identifier: Apache-2.0
"""Part of large_store.py: measures the cost of operations on a large member.

There is one row for each operation whose cost once grew with the database size: finding free extents, a long-lived
reader, compaction, HashKV, an uncached get, a list, a snapshot, a base backup and adding a member. "Page cache" is the
part of the database that the kernel holds afterward.
"""
import pathlib
import shutil
import subprocess
import time

import h2raw
from api import MAINTENANCE
from bench import cpu_of, peak_reset, revision, status_mib
from bench_space import BUSY_STALLS, STALLS
from bench_watch import metric
from cairn_test import until

MIB = 1 << 20
HANG_S = 7200
DEAD_MAX, LARGE_PUTS, LARGE_VALUE, GETS = 1_000_000, 20_000, 8000, 2000
PAGE_OBJECTS = 500  # kubectl's page size
KEEP_FREE_BYTES = 15e9
REVISION = 'etcd_debugging_mvcc_current_revision'
SIZE = 'etcd_mvcc_db_total_size_in_bytes'
COMMITS = 'etcd_disk_backend_commit_duration_seconds'


def io_of(pid):
    """Returns /proc/PID/io. read_bytes counts bytes read from the disk, and rchar counts bytes requested."""
    return {name: int(n) for name, n in (line.split(': ') for line in pathlib.Path(f'/proc/{pid}/io').read_text().splitlines())}


def cached_mib(server):
    """Returns how much of the server's database is in the kernel's page cache."""
    command = ['fincore', '--bytes', '--noheadings', '--output=RES', server.data_dir / 'member/snap/db']
    return int(subprocess.run(command, capture_output=True, check=True).stdout) / MIB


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
              f'{self.server.memory_mib():.0f} MiB | {cached_mib(self.server):.0f} MiB | {d[STALLS]:.0f} ({d[BUSY_STALLS]:.0f}) | {more(d)} |', flush=True)

    def compact(self):
        self.ctl('compact', str(revision(self.server)), '--physical')

    def put_large(self):
        self.run.load(self.server, '--op', 'put', '--prefix', 'large/', '--value', LARGE_VALUE, '--streams', 1, '--count', LARGE_PUTS)

    def put_during_snapshot(self):
        reader = h2raw.Peer(self.server.client_port)
        reader.wait_for_data(reader.call(b'', MAINTENANCE + 'Snapshot'))  # then flow control stalls it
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

    def list_all(self):
        self.run.load(self.server, '--op', 'next-page', '--value', 1, '--connections', 1, '--streams', 1,
                      '--limit', PAGE_OBJECTS, '--count', self.keys // PAGE_OBJECTS)

    def snapshot(self):
        path = self.run.t.dir / 'snapshot.db'
        self.row('snapshot save', lambda: self.ctl('snapshot', 'save', str(path)), self.speed)
        path.unlink()

    def base_backup(self):
        def size(d):
            return f'{self.speed(d)}; {metric(self.server, "cairn_backup_sent_bytes_total") / 1e9:.1f} GB compressed'
        repository, plain = self.run.t.dir / 'repository', self.server.args
        repository.mkdir()
        self.restart([*plain, f'--backup-to=file://{repository}'])
        self.row('base backup', lambda: until('the base backup is complete', lambda: metric(
            self.server, 'cairn_backup_image_timestamp_seconds'), HANG_S), size)
        self.restart(plain)
        shutil.rmtree(repository)

    def restart(self, args):
        self.server.stop()
        self.server.args = args
        self.server.start()

    def speed(self, d):
        return f'{metric(self.server, SIZE) / d["s"] / 1e6:.0f} MB/s'

    def copies(self):
        """Runs the operations that read the whole database and need space for a copy."""
        need = metric(self.server, SIZE) + KEEP_FREE_BYTES
        for operation in (self.snapshot, self.base_backup, self.new_member):
            if shutil.disk_usage(self.run.data).free < need:
                print(f'| {operation.__name__} | SKIPPED: needs {need / 1e9:.0f} GB of disk |' + ' |' * 7)
            else:
                self.drop_cache(self.server)
                operation()

    def new_member(self):
        """Needs earlier puts that have compacted the log, because the bulk-loaded records are not in it."""
        other = self.run.t.server(name='joiner', binary=self.server.binary, args=self.server.args)
        self.row('a new member catches up', lambda: self.join(other),
                 lambda d: f'{self.speed(d)}, including startup; it used up to {status_mib(other.process.pid, "VmHWM"):.0f} MiB')
        self.ctl('member', 'remove', other.name)
        other.stop()
        shutil.rmtree(other.data_dir)

    def all(self):
        def commits(d):
            return f'a commit takes {d[f"{COMMITS}_sum"] / d[f"{COMMITS}_count"] * 1000:.0f} ms'
        dead = min(self.keys // 10, DEAD_MAX)
        print('| operation | time | CPU | bytes read | extra memory | RSS | page cache | loop iterations above 5 ms (CPU-bound) | |\n'
              + '|---' * 9 + '|')
        if not self.run.size.is_sparse:
            self.drop_cache(self.server)
            self.row(f'uncached list of all keys, in pages of {PAGE_OBJECTS}', self.list_all, self.speed)
        self.run.load(self.server, '--op', 'put', '--keys', self.keys, '--count', dead)
        self.row(f'compaction of {dead} records from all over the file', self.compact)
        self.row(f'{LARGE_PUTS} puts of {LARGE_VALUE} bytes into the freed pages', self.put_large, commits)
        self.row('the same during a stalled snapshot, and its release', self.put_during_snapshot, commits)
        self.ctl('del', 'large/', '--prefix')
        self.row('compaction of those', self.compact)
        self.row('HashKV', lambda: self.ctl('endpoint', 'hashkv'))
        self.drop_cache(self.server)
        self.row(f'{GETS} uncached gets', self.get_cold, lambda d: f'{d["read_bytes"] / GETS / 1024:.0f} KiB read from disk per get')
        self.copies()
        print(flush=True)
