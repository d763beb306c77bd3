#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Measures startup time and memory with large stores: `make size`, `make size ARGS="--sizes 1M,10M --etcd ''"`.

For each size, cairn_fill_db fills a data directory, and a member runs the operations of large_store_operations.py on it.
Then the programs start on that directory: cold (with the files evicted from the page cache), warm, after kill -9,
and after etcd has run on it. Each row shows the time until the first linearizable read, the bytes read from the
disk, the bytes requested, the CPU time and the memory per key. The time depends on the disk and its other users; the
bytes and CPU time carry over to other machines.

Sizes that do not fit on the disk or in memory are reported as skipped. The size `100G` is a sparse file: it has 100
GB of pages to scan, move or check, but uses little disk space. The size `30G` has large objects in scattered order,
as Kubernetes writes them.
"""
import argparse
import contextlib
import dataclasses
import os
import pathlib
import shutil
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE.parent / 'interop'))
import h2raw
import large_store_operations
import reference
from api import pb
from bench import cpu_s
from cairn_test import ROOT, Test, free_port

MIB = 1 << 20
GIB = 1 << 30
ARGS = ['--quota-backend-bytes', str(200 << 30), '--log-level', 'warn']
PREFIX = '/registry/pods/some-namespace/some-'
FILL_S = INDEX_S = 7200  # timeouts for writing the largest database and its index file
PUTS = 20000
SECS_MAX, BYTES_PER_KEY_MAX = 2, 50  # targets for ten million keys

# These decide when a new index file is due. They must match state_machine/index_file.c.
INDEX_KEY_BYTES, INDEX_BYTES_MIN, INDEX_RECORD_BYTES = 32, 128 * MIB, 256
VALUE_MAX, RECORD_BYTES = 700, 70  # largest value of a put; record overhead in bytes


@dataclasses.dataclass(frozen=True)
class Size:
    name: str
    keys: int
    value: int
    layout: str = ''  # an option of cairn_fill_db

    @property
    def is_sparse(self):
        return self.layout == '--sparse'

    def disk_bytes(self):
        """Returns the disk space needed, including the WAL, the index file and headroom for a compaction."""
        return self.keys * (12000 if self.is_sparse else (self.value + 140) * 5 // 4) + 2 * GIB

    def memory_bytes(self, per_key):
        return self.keys * per_key + GIB


SIZES = [Size('1M', 1_000_000, 700), Size('10M', 10_000_000, 700), Size('100M', 100_000_000, 16),
         Size('30G', 1_900_000, 15_000, '--kube'), Size('100G', 100_000, 1_000_000, '--sparse')]
MEMORY_PER_KEY = {'cairn': 60, 'etcd': 700}


# ---- machine resources ----

def memory_free():
    text = pathlib.Path('/proc/meminfo').read_text()
    return int(text.split('MemAvailable:')[1].split()[0]) * 1024


def skip_reason(size, data_path, program):
    if program == 'cairn' and shutil.disk_usage(data_path).free < size.disk_bytes():
        return f'needs {size.disk_bytes() / GIB:.0f} GiB of disk'
    need = size.memory_bytes(MEMORY_PER_KEY[program])
    return f'needs {need / GIB:.0f} GiB of memory' if memory_free() < need else None


# ---- files ----

def files_of(server):
    return [p for p in server.data_dir.rglob('*') if p.is_file()]


def drop_cache(server):
    for path in files_of(server):
        with open(path, 'rb') as f:
            os.fsync(f.fileno())
            os.posix_fadvise(f.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def warm(server):
    """Loads the files into the page cache. The parts of the database that the previous start read are still cached."""
    for path in files_of(server):
        if path.parent.name != 'snap':
            path.read_bytes()


# ---- startup ----

def resource_usage(pid):
    """Returns (bytes read from the disk, bytes requested, CPU seconds)."""
    io = large_store_operations.io_of(pid)
    return io['read_bytes'], io['rchar'], cpu_s(pid)


def read_once(port):
    """Tries a linearizable read of a missing key. Returns False if the server is not serving yet."""
    try:
        with contextlib.closing(h2raw.Peer(port)) as p:
            p.s.settimeout(600)
            return p.wait(p.call(pb.RangeRequest(key=b'none'))).data_bytes > 0
    except OSError:
        return False


def start(server):
    begin = time.monotonic()
    server.start(wait=False)
    while not read_once(server.client_port):
        if server.process.poll() is not None:
            raise SystemExit(f'{server.binary} did not start:\n{server.log()[-2000:]}')
        time.sleep(0.005)
    return (time.monotonic() - begin, *resource_usage(server.process.pid))


class Run:
    def __init__(self, t, size, empty_mib, cairn):
        self.t, self.size, self.empty_mib, self.cairn = t, size, empty_mib, cairn
        self.data = t.dir / f'size-{size.name}'
        self.peer_port = free_port()  # fixed, because the database stores the peer URL for new members

    def server(self, binary=None):
        server = self.t.server(data_dir=self.data, binary=binary or self.cairn, args=ARGS)
        server.peer_port = self.peer_port
        return server

    def load(self, server, *how):
        self.t.run([str(self.t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', server.endpoint, '--prefix', PREFIX,
                    '--keys', str(min(self.size.keys, 100_000)), '--value', str(min(self.size.value, VALUE_MAX)), *map(str, how)],
                   timeout=FILL_S)

    def fill(self):
        """Creates a member's data directory and bulk-loads its database."""
        server = self.server().start()
        server.stop()
        begin = time.monotonic()
        self.t.run([str(self.t.build / 'test' / 'bench' / 'cairn_fill_db'), '--db', str(self.data / 'member/snap/db'), '--keys', str(self.size.keys),
                    '--value', str(self.size.value), '--prefix', PREFIX, *self.size.layout.split()],
                   timeout=FILL_S)
        db = (self.data / 'member/snap/db').stat()
        print(f'\n{self.size.name}: {self.size.keys} keys, database {db.st_size / GIB:.1f} GiB '
              f'({db.st_blocks * 512 / GIB:.1f} on the disk), written in {time.monotonic() - begin:.0f} s\n', flush=True)

    def index_files(self):
        return {p.name for p in (self.data / 'member/cairn').glob('index-*')} - {'index-tmp'}

    def serve(self):
        """Starts the member, waits for its index file, and measures the operations. Returns the figures of that
        start.

        The final puts leave the index file slightly out of date, as it normally is.
        """
        server = self.server()
        first = start(server)
        end = time.monotonic() + INDEX_S
        while not self.index_files():
            if time.monotonic() > end:
                raise SystemExit(f'no index file:\n{server.log()[-2000:]}')
            time.sleep(0.2)
        large_store_operations.Work(self, server, drop_cache).all()
        self.load(server, '--op', 'put', '--count', PUTS)
        server.stop()
        return first

    def make_index_stale(self):
        """Makes the index file as stale as it can get: compacts to write a new one, then puts until the next is
        nearly due.
        """
        server = self.server()
        start(server)
        large_store_operations.Work(self, server, drop_cache).compact()
        files = self.index_files()
        due = max(self.size.keys * INDEX_KEY_BYTES, INDEX_BYTES_MIN)
        each = max(min(self.size.value, VALUE_MAX) + RECORD_BYTES, INDEX_RECORD_BYTES)
        self.load(server, '--op', 'put', '--keys', self.size.keys, '--count', due * 98 // 100 // each)
        server.stop()
        assert self.index_files() <= files, 'the next index file was written: state_machine/index_file.c uses different thresholds'

    def row(self, name, state, server, got):
        secs, disk, requested, cpu = got
        per_key = (server.memory_mib() - self.empty_mib.get(name, 0)) * MIB / self.size.keys
        print(f'| {name} | {state} | {secs:.2f} s | {disk / MIB:.0f} MiB | {requested / MIB:.0f} MiB | {cpu:.2f} s | {per_key:.0f} B | '
              f'{server.memory_mib():.0f} MiB | {large_store_operations.cached_mib(server):.0f} MiB |', flush=True)
        return secs, per_key

    def started(self, name, state, prepare=drop_cache, binary=None, is_killed=False):
        server = self.server(binary)
        prepare(server)
        result = self.row(name, state, server, start(server))
        if is_killed:
            self.load(server, '--op', 'put', '--secs', '1')
            server.kill()
        else:
            server.stop()
        return result

    def all(self, etcd):
        self.fill()
        first = self.serve()
        print('| program | files | first read | from the disk | requested | CPU | memory per key | RSS | page cache |\n' + '|---' * 9 + '|')
        print('| cairn | no index file, warm | {:.2f} s | {:.0f} MiB | {:.0f} MiB | {:.2f} s | | | |'.format(
            first[0], first[1] / MIB, first[2] / MIB, first[3]), flush=True)
        secs, per_key = self.started('cairn', 'cold')
        self.started('cairn', 'warm', warm, is_killed=True)
        self.started('cairn', 'after kill -9, cold')
        self.make_index_stale()
        secs_stale, _ = self.started('cairn', 'stalest possible index file, cold')
        reason = skip_reason(self.size, self.data, 'etcd') if etcd else 'not requested'
        if reason is None and not self.size.is_sparse:
            self.started('etcd', 'cold', binary=etcd)
            self.started('cairn', 'after etcd ran, cold')
        else:
            print(f'| etcd | SKIPPED: {reason or "it would rewrite 100 GB"} | | | | | | | |')
        if self.size.name == '10M':
            print(f'first read within {SECS_MAX} s: {verdict(secs, SECS_MAX)}, stale index file: {verdict(secs_stale, SECS_MAX)}; '
                  f'at most {BYTES_PER_KEY_MAX} bytes per key: {verdict(per_key, BYTES_PER_KEY_MAX)}')


def verdict(got, limit):
    return 'met' if got <= limit else 'MISSED'


def empty(t, binaries):
    """Returns the memory use of each program with an empty store, in MiB."""
    out = {}
    for name, binary in binaries.items():
        server = t.server(binary=binary, name=f'empty-{name}', args=ARGS).start()
        out[name] = server.memory_mib()
        server.stop()
    return out


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('--server', type=lambda path: pathlib.Path(path).resolve(), help='the Cairn server to measure (default: the one in the build directory)')
    ap.add_argument('--sizes', default=','.join(s.name for s in SIZES))
    ap.add_argument('--etcd', help="the etcd binary to compare with; '' for none")
    args = ap.parse_args()
    t = Test((ROOT / args.build).resolve(), 'size')
    skipped = 0
    try:
        etcd = args.etcd
        if etcd is None:
            etcd = reference.programs(t.build, '3.7')['etcd']
        empty_mib = empty(t, {'cairn': args.server, **({'etcd': etcd} if etcd else {})})
        for size in [s for s in SIZES if s.name in args.sizes.split(',')]:
            reason = skip_reason(size, t.dir, 'cairn')
            if reason is not None:
                print(f'\n{size.name}: SKIPPED, {reason}')
                skipped += 1
                continue
            run = Run(t, size, empty_mib, args.server)
            run.all(etcd)
            shutil.rmtree(run.data)
        print(f'\n{skipped} sizes skipped')
    finally:
        t.close(False)


if __name__ == '__main__':
    main()
