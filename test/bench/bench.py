#!/usr/bin/env python3
"""Compares the throughput, latency, CPU and memory of Cairn and etcd on one machine.

Each benchmark (a "row") runs against etcd and Cairn alternately, --pairs times, and reports medians. --only selects
rows by name or substring (--only 'put,list'), and --list prints the names. A full run takes about two hours, and
--quick takes three minutes.

The reference is etcd 3.7 if Go or CAIRN_REFERENCE provides it, and Debian's etcd otherwise. Its version is printed.
The load comes from cairn_load (load.c), with h2load (package nghttp2-client) as a cross-check. The rows "kube:" and
"etcd benchmark:" use the official Go client and need Go; --only kube: --quick is their short form.

Single-client rows measure latency, and any other busy process would delay each wake-up by a scheduler tick. In those
rows the servers and the generator therefore run at real-time priority, if permitted (--rt never|single|always).
"""
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE.parent / 'interop'))
import bench_abuse
import bench_backup
import bench_kube
import bench_size
import bench_space
import bench_standby
import bench_usage
import bench_watch
import h2raw
import reference
from api import pb
from cairn_test import Test
from cluster import Cluster

HANG_S = 600
SMALL_KEYS = 10_000
LARGE_KEYS = 1_000_000
TRIM_PUTS = 25_000  # evicts the bulk load from the Raft log that both servers keep in memory
QUOTA = 64 << 30
REGRESSION_THRESHOLD = 0.03  # throughput loss against an older Cairn that counts as a regression


# ---- rows ----

@dataclasses.dataclass(frozen=True)
class Row:
    """One benchmark. Its targets are ratios to etcd: `rate` is the minimum throughput, `cpu` the maximum CPU per
    operation.
    """
    load: str
    connections: int
    streams: int
    value: int = 256
    store: str = 'small'
    generator: str = 'load'
    is_quick: bool = False
    background_job: str = ''
    rate: float = 0
    cpu: float = 0

    @property
    def name(self):
        return (f'{self.load} {self.value} B {self.connections} x {self.streams} {self.store} store'
                + (f' under {self.background_job}' if self.background_job else '')
                + (f' ({self.generator})' if self.generator != 'load' else ''))


WRITES = ('put', 'txn', 'delete', 'mixed')


def rows_of(store):
    q = {'store': store}
    targets = {('put', (20, 20)): {'rate': 5, 'cpu': 0.073}, ('get', (20, 20)): {'rate': 7, 'cpu': 0.08}}
    for load in ('put', 'get', 'get-serializable', 'txn', 'delete', 'mixed'):
        for shape in ((1, 1), (20, 20), (100, 10)):
            want = targets.get((load, shape), {}) if store == 'small' else {}
            yield Row(load, *shape, is_quick=bool(want), **want, **q)
        if load in ('put', 'get'):
            yield Row(load, 20, 20, value=1024, **q)
    small = store == 'small'
    yield Row('list', 1, 1, value=1024, **q)
    yield Row('list', 4, 1, value=1024, is_quick=small, **({'rate': 5} if small else {}), **q)
    for load in ('put', 'get'):
        for shape in ((1, 1), (20, 20)):
            if small:
                yield Row(load, *shape, generator='h2load', **q)
    yield Row('put', 20, 20, background_job='compaction and snapshot save', **q)


def rows_of_groups():
    """Yields the rows for three local members, for one member with TLS, and for both. CPU is summed over the
    members.
    """
    for store, put, get in (('three members', {'rate': 6, 'cpu': 0.086}, {}), ('TLS', {'rate': 12}, {'rate': 12}),
                            ('three members, TLS', {}, {})):
        for load, want in (('put', put), ('get', get)):
            yield Row(load, 1, 1, store=store)
            yield Row(load, 20, 20, store=store, is_quick=bool(want), **want)


GROUPS = {'three members': (3, False), 'TLS': (1, True), 'three members, TLS': (3, True)}
ROWS = [*rows_of('small'), *rows_of('1M'), *rows_of_groups()]


# ---- process measurements ----

def members_of(server):
    """Returns the members of a cluster, or a list of just the server."""
    return getattr(server, 'members', [server])


def pids_of(server):
    return [m.process.pid for m in members_of(server)]


def cpu_of(server):
    return sum(cpu_s(pid) for pid in pids_of(server))


def cpu_s(pid):
    """Returns the CPU seconds of a process from its CPU clock (clock_getcpuclockid); /proc has only 10 ms
    resolution.
    """
    return time.clock_gettime(~pid << 3 | 2)


def status_mib(pid, field):
    text = pathlib.Path(f'/proc/{pid}/status').read_text()
    return int(re.search(rf'{field}:\s+(\d+)', text).group(1)) / 1024


def peak_reset(pid):
    with contextlib.suppress(OSError):
        pathlib.Path(f'/proc/{pid}/clear_refs').write_text('5')


LOW_LATENCY_THREADS = ('cairn', 'cairn-log')  # these run for microseconds at a time


def set_priority(pid, is_rt):
    """Sets the scheduling policy of all threads of a process. Returns False if that is not permitted.

    The default scheduler runs a mostly sleeping thread at once, but SCHED_RR would make it wait for the whole time
    slice of a busy thread. LOW_LATENCY_THREADS therefore get a higher priority.
    """
    policy, prio = (os.SCHED_RR, 1) if is_rt else (os.SCHED_OTHER, 0)
    try:
        for task in os.listdir(f'/proc/{pid}/task'):
            name = pathlib.Path(f'/proc/{pid}/task/{task}/comm').read_text().strip()
            is_short = is_rt and name in LOW_LATENCY_THREADS
            os.sched_setscheduler(int(task), policy, os.sched_param(prio + is_short))
    except PermissionError:
        return False
    except (ProcessLookupError, FileNotFoundError):
        pass
    return True


# ---- load generators ----

def revision(server):
    return server.json('get', 'bench', '--limit=1')['header']['revision']


def endpoints_of(server):
    return ','.join(m.endpoint for m in members_of(server))


def tls_flags(server):
    return server.flags()[:-2] if getattr(server, 'certs', None) else []


class Bench:
    def __init__(self, t, args):
        self.t, self.args = t, args
        self.program = t.build / 'test' / 'bench' / 'cairn_load'
        self.run_number = 0
        self.is_rt = False
        self.servers = {}
        self.results = []
        self.baseline = 'older' if args.beside else 'etcd'  # display name of servers['etcd']
        self.lines = []  # table rows from the bench_* modules

    def display_name(self, text):
        """Replaces "etcd" with the display name of the baseline."""
        return text.replace('etcd', self.baseline)

    def prefix(self, row):
        return 'key/' if row.value == 256 else 'k1/'

    def keys(self, row):
        return LARGE_KEYS if row.store == '1M' and row.value == 256 else SMALL_KEYS

    def generate(self, server, op, *extra, ok=True):
        """Runs cairn_load and returns its JSON result. With ok=False, error responses are only counted."""
        cmd = [str(self.program), '--endpoints', endpoints_of(server), *tls_flags(server), '--op', op,
               '--seed', str(self.run_number), *map(str, extra)]
        before = self.before_exec if self.is_rt else None
        r = subprocess.run(cmd, capture_output=True, text=True, timeout=HANG_S, preexec_fn=before)
        if r.returncode != 0 and (ok or not r.stdout.startswith('{')):
            logs = ''.join(f'\n{m.name} ({m.binary}):\n{m.log()[-2000:]}' for m in members_of(server))
            raise SystemExit(f'{cmd}: {r.stdout}{r.stderr}{logs}')
        return json.loads(r.stdout)

    @staticmethod
    def before_exec():
        """Gives the generator the priority of LOW_LATENCY_THREADS, so that busy server threads do not delay it."""
        with contextlib.suppress(PermissionError):
            os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(2))

    def run_load(self, row, server):
        shape = ['--connections', row.connections, '--streams', row.streams, '--value', row.value]
        how = ['--secs', self.args.secs, '--keys', self.keys(row), '--prefix', self.prefix(row)]
        if row.load == 'txn':
            how = ['--secs', self.args.secs, '--prefix', f'txn{self.run_number}/']
        if row.load == 'delete':
            count = int(self.args.secs * (60_000 if row.connections > 1 else 3_000))
            key_args = ['--prefix', f'del{self.run_number}/', '--keys', count]
            self.generate(server, 'fill', *key_args, '--count', count // 50 + 1, '--streams', 3)
            how = [*key_args, '--count', count]
        return lambda: self.generate(server, row.load, *shape, *how)

    def run_h2load(self, row, server):
        """Returns a function that runs h2load, which supports only one key and a fixed number of requests."""
        method, message = ('Put', pb.PutRequest(key=b'bench', value=b'v' * row.value)) \
            if row.load == 'put' else ('Range', pb.RangeRequest(key=b'bench'))
        body, log = self.t.dir / 'body.bin', self.t.dir / 'h2load.log'
        body.write_bytes(h2raw.message(message))
        n = int(self.args.secs * (40_000 if row.connections > 1 else 2_000))

        def run():
            log.unlink(missing_ok=True)
            text = subprocess.run(
                ['h2load', '-n', str(n), '-c', str(row.connections), '-m', str(row.streams), '-t', '1',
                 '-d', str(body), '--log-file', str(log), '-H', 'content-type: application/grpc',
                 '-H', 'te: trailers', f'{server.url}/etcdserverpb.KV/{method}'],
                capture_output=True, text=True, timeout=HANG_S, check=True,
                preexec_fn=self.before_exec if self.is_rt else None).stdout
            if f'{n} succeeded' not in text:
                raise SystemExit(f'{row.name}: not every request succeeded:\n{text}')
            times = sorted(int(line.split('\t')[2]) for line in log.read_text().splitlines())
            rate = float(re.search(r'finished in .*?, ([\d.]+) req/s', text).group(1))
            return {'ops': n, 'rate': rate, 'mean_us': statistics.mean(times), 'p50_us': times[n // 2],
                    'p99_us': times[n * 99 // 100], 'p999_us': times[n * 999 // 1000], 'load_cpu_us': 0}
        return run

    # ---- measuring a row ----

    def measure(self, row, server):
        self.run_number += 1
        pids = pids_of(server)
        run = (self.run_load if row.generator == 'load' else self.run_h2load)(row, server)
        before = revision(server)
        for pid in pids:
            peak_reset(pid)
        used = cpu_of(server)
        with self.background_load(row, server):
            r = run()
        r['cpu_us'] = (cpu_of(server) - used) * 1e6 / r['ops']
        r['hwm_mib'] = max(status_mib(pid, 'VmHWM') for pid in pids)
        if row.load in WRITES:
            if row.load != 'mixed' and revision(server) - before != r['ops']:
                raise SystemExit(f'{row.name}: {r["ops"]} writes do not match the change in revision')
            self.compact(server, ok=not row.background_job)  # the background job may have compacted this revision already
        return r

    def compact(self, server, ok=True):
        """Compacts and waits for every member to finish. Otherwise the work would distort the next run of either
        server.
        """
        last = revision(server)
        for i, member in enumerate(members_of(server)):  # the others report "compacted" once they have finished
            self.t.run([str(self.t.bin('cairnctl')), '--endpoints', member.endpoint, *tls_flags(server), '--command-timeout',
                        f'{HANG_S}s', 'compact', str(last), '--physical'], ok=ok and i == 0, timeout=HANG_S)

    @contextlib.contextmanager
    def background_load(self, row, server):
        """Compacts and saves snapshots continuously during the block, if the row specifies it."""
        if not row.background_job:
            yield
            return
        stop = threading.Event()

        def work():
            path = self.t.dir / 'snapshot.db'
            while not stop.is_set():
                server.ctl('compact', str(revision(server)), ok=False)
                server.ctl('snapshot', 'save', str(path), ok=False)
                path.unlink(missing_ok=True)
        thread = threading.Thread(target=work)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def row(self, row):
        single = row.connections * row.streams == 1
        self.is_rt = self.args.rt == 'always' or (self.args.rt == 'single' and single)
        allowed = [set_priority(pid, self.is_rt) for s in self.servers.values() for pid in pids_of(s)]
        self.is_rt = self.is_rt and all(allowed)
        runs = {label: [] for label in self.servers}
        for _ in range(self.args.pairs):
            for label, server in self.servers.items():
                runs[label].append(self.measure(row, server))
        med = {label: {k: statistics.median(r[k] for r in rs) for k in rs[0] if k != 'op'}
               for label, rs in runs.items()}
        self.results.append((row, med))
        e, c = med['etcd'], med['cairn']
        print(f'{row.name}{" [rt]" if self.is_rt else ""}: rate {c["rate"] / e["rate"]:.2f}x, '
              f'mean {c["mean_us"] / e["mean_us"]:.2f}x{verdict(row, e, c, self.baseline)}')
        for label, m in med.items():
            generator = f'  generator {m["load_cpu_us"]:.1f} us/op' if row.generator == 'load' else ''
            print(f'  {self.display_name(label):6} {m["rate"]:9.0f}/s  mean {m["mean_us"]:8.0f} us  p50 {m["p50_us"]:8.0f}  '
                  f'p99 {m["p99_us"]:8.0f}  p99.9 {m["p999_us"]:8.0f}  CPU {m["cpu_us"]:7.1f} us/op  '
                  f'peak {m["hwm_mib"]:5.0f} MiB{generator}')
        sys.stdout.flush()

    # ---- servers and their data ----

    def fill(self, server, keys, prefix, value):
        self.run_number += 1
        batch = 50 if value <= 256 else 12
        self.generate(server, 'fill', '--keys', keys, '--prefix', prefix, '--value', value,
                      '--batch', batch, '--count', -(-keys // batch), '--streams', 3)

    def start(self, binaries):
        self.servers = {label: self.t.server(binary=binary, name=label,
                                           args=['--log-level', 'warn', '--quota-backend-bytes', str(QUOTA)])
                        for label, binary in binaries.items()}
        for server in self.servers.values():
            server.start()

    def start_fresh(self, binaries):
        """Stops the current servers, deletes their data, and starts new ones."""
        for server in self.servers.values():
            for m in members_of(server):
                m.stop()
                shutil.rmtree(m.data_dir, ignore_errors=True)
        self.start(binaries)

    def start_group(self, binaries, size, is_tls, name='rows'):
        """Stops the current servers and starts one cluster per binary."""
        for server in self.servers.values():
            for m in members_of(server):
                m.stop()
        self.servers = {}
        for label, binary in binaries.items():
            t = self.t.part(f'{name}-{label}-{size}{"-tls" if is_tls else ""}')
            self.servers[label] = Cluster(t, size, is_tls=is_tls, binary=str(binary),
                                        args=['--log-level', 'warn', '--quota-backend-bytes', str(QUOTA)]).start()

    def group_rows(self, binaries, rows):
        for store, (size, is_tls) in GROUPS.items():
            store_rows = [r for r in rows if r.store == store]
            if not store_rows:
                continue
            self.start_group(binaries, size, is_tls)
            for server in self.servers.values():
                self.fill(server, SMALL_KEYS, 'key/', 256)
            for row in store_rows:
                self.row(row)
            if size > 1:
                for label, server in self.servers.items():
                    peaks = ', '.join(f'{status_mib(pid, "VmHWM"):.0f}' for pid in pids_of(server))
                    print(f'  {self.display_name(label)}: peak memory of the members, last row: {peaks} MiB')

    def small_store(self):
        for server in self.servers.values():
            self.fill(server, SMALL_KEYS, 'key/', 256)
            self.fill(server, SMALL_KEYS, 'k1/', 1024)
            server.ctl('put', 'bench', 'v')

    def large_store(self):
        """Loads a million keys, and reports the memory per key and the startup time."""
        memory = {}
        for label, server in self.servers.items():
            self.restart(server)
            empty = self.rss(server)
            begin = time.monotonic()
            self.fill(server, LARGE_KEYS, 'key/', 256)
            secs = time.monotonic() - begin
            self.generate(server, 'put', '--count', TRIM_PUTS, '--keys', SMALL_KEYS)
            time.sleep(2)
            memory[label] = [empty, self.rss(server)]
            print(f'{self.display_name(label)}: filled to a million keys in {secs:.1f} s, peak {status_mib(server.process.pid, "VmHWM"):.0f} MiB')
        starts = {label: [] for label in self.servers}
        for _ in range(self.args.pairs):
            for label, server in self.servers.items():
                starts[label].append(self.restart(server))
        for label, server in self.servers.items():
            memory[label].append(self.rss(server))
        for i, subtitle in ((1, 'as filled'), (2, 'after a restart')):
            per = {label: (m[i] - m[0]) * (1 << 20) / LARGE_KEYS for label, m in memory.items()}
            print(f'memory per key, {subtitle}: {self.baseline} {per["etcd"]:.0f} B, cairn {per["cairn"]:.0f} B: '
                  f'{per["cairn"] / per["etcd"]:.2f} (at most 0.5)')
        med = {label: statistics.median(s) for label, s in starts.items()}
        print(f'start with a million keys: {self.baseline} {med["etcd"]:.3f} s, cairn {med["cairn"]:.3f} s: '
              f'{med["cairn"] / med["etcd"]:.2f}')
        sys.stdout.flush()

    def report(self, name, subtitle, lines):
        subtitle = self.display_name(subtitle)
        print(f'{name} ({subtitle})', *lines, sep='\n  ', flush=True)
        self.lines.append(f'| {name} ({subtitle}) | ' + '<br>'.join(lines) + ' |')

    def rss(self, server):
        return status_mib(server.process.pid, 'VmRSS')

    def restart(self, server):
        """Restarts a server. Returns the seconds from process start until /health succeeds."""
        server.stop()
        begin = time.monotonic()
        server.start(wait=False)
        while time.monotonic() - begin < HANG_S:
            with contextlib.suppress(OSError):
                if 'true' in server.get('/health', timeout=2)[1]:
                    return time.monotonic() - begin
            if server.process.poll() is not None:
                break
            time.sleep(0.002)
        raise SystemExit(f'{server.binary} did not start:\n{server.log()[-2000:]}')


# ---- report ----

def verdict(row, e, c, baseline):
    if baseline != 'etcd':
        is_slower = c['rate'] < e['rate'] * (1 - REGRESSION_THRESHOLD)
        return f'  [not {REGRESSION_THRESHOLD * 100:.0f} % slower: {"MISSED" if is_slower else "met"}]'
    checks = []
    if row.rate:
        checks.append((c['rate'] / e['rate'] >= row.rate, f'rate >= {row.rate}x'))
    if row.cpu:
        checks.append((c['cpu_us'] / e['cpu_us'] <= row.cpu, f'CPU <= {row.cpu}x'))
    return ''.join(f'  [{text}: {"met" if ok else "MISSED"}]' for ok, text in checks)


def table(results, baseline):
    """Formats the results as a Markdown table."""
    out = [f'| load ({baseline} / Cairn) | rate /s | ratio | mean us | p50 us | p99 us | p99.9 us | CPU us/op | peak MiB | target |',
           '|---|---|---|---|---|---|---|---|---|---|']
    for row, med in results:
        e, c = med['etcd'], med['cairn']
        cells = [f'{e[k]:.{d}f} / {c[k]:.{d}f}' for k, d in
                 (('mean_us', 0), ('p50_us', 0), ('p99_us', 0), ('p999_us', 0), ('cpu_us', 1), ('hwm_mib', 0))]
        target_text = verdict(row, e, c, baseline).replace('[', '').replace(']', '').strip()
        out.append(f'| {row.name} | {e["rate"]:.0f} / {c["rate"]:.0f} | {c["rate"] / e["rate"]:.2f} | '
                   + ' | '.join(cells) + f' | {target_text} |')
    return '\n'.join(out) + '\n'


def reference_etcd(t):
    try:
        return reference.programs(t.build, '3.7')['etcd']
    except reference.Missing as e:
        print(f'etcd 3.7 is not available ({e}); using Debian\'s etcd', file=sys.stderr)
        return t.bin('debian-etcd')


def program(path):
    if not os.path.isfile(path) or not os.access(path, os.X_OK):
        raise argparse.ArgumentTypeError(f'{path} is not an executable; expected a path like BUILD/bin/cairn')
    return path


def positive(kind):
    def number(text):
        if not kind(text) > 0:
            raise ValueError
        return kind(text)
    number.__name__ = f'positive {kind.__name__}'
    return number


def options():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build', help='build directory with the generators and tools (%(default)s)')
    ap.add_argument('--server', type=program, help='the Cairn server to measure (default: the one in the build directory)')
    ap.add_argument('--beside', type=program, help="compare with this older Cairn server instead of etcd")
    ap.add_argument('--quick', action='store_true', help='run only the rows with a target and the startup row; with --only, use smaller sizes')
    ap.add_argument('--only', default='', help='a row name, or comma-separated substrings of row names')
    ap.add_argument('--pairs', type=positive(int), default=3, help='runs per server and row (%(default)s)')
    ap.add_argument('--secs', type=positive(float), default=1.5, help='duration of each run (%(default)s)')
    ap.add_argument('--tail-secs', type=positive(int), default=900, help='duration of each run of "tail latency" (%(default)s)')
    ap.add_argument('--rt', choices=('never', 'single', 'always'), default='single', help='real-time priority (%(default)s)')
    ap.add_argument('--mib', type=positive(int), default=512, help="store size for the background I/O row (%(default)s)")
    ap.add_argument('--slow-disk', action='store_true', help="background I/O row: Cairn only, on a simulated disk (TMPDIR=/dev/shm)")
    ap.add_argument('--table', help='write the results to this file, as Markdown')
    ap.add_argument('--list', action='store_true', help='print the names of the rows')
    args = ap.parse_args()
    if args.table and not os.access(pathlib.Path(args.table).parent, os.W_OK):
        ap.error(f'--table: {args.table} cannot be written')
    for piece in patterns_of(args):
        if not any(piece in name for name in all_names()):
            ap.error(f"--only: no row has '{piece}' in its name; --list prints them")
    return args


def all_names():
    others = (bench_kube, bench_size, bench_watch, bench_backup, bench_space, bench_abuse, bench_usage, bench_standby)
    return [r.name for r in ROWS] + [name for kind in others for name in kind.names()] + ['recovery']


def patterns_of(args):
    """Splits --only at commas, unless the whole argument matches a row name."""
    is_name = any(args.only.strip() in name for name in all_names())
    return [p.strip() for p in ([args.only] if is_name else args.only.split(',')) if p.strip()]


def chosen_names(args, names):
    pieces, row_names = patterns_of(args), all_names()
    if not pieces:
        quick = [r.name for r in ROWS if r.is_quick] + [bench_size.START]
        return [n for n in names if n in quick or not args.quick]
    return [n for n in names if any(p == n if p in row_names else p in n for p in pieces)]


def chosen(args):
    names = chosen_names(args, [r.name for r in ROWS])
    return [r for r in ROWS if r.name in names]


def main():
    args = options()
    rows, watch_rows, backup_rows = chosen(args), chosen_names(args, bench_watch.names()), chosen_names(args, bench_backup.names())
    space_rows, abuse_rows = chosen_names(args, bench_space.names()), chosen_names(args, bench_abuse.names())
    usage_rows, size_rows = chosen_names(args, bench_usage.names()), chosen_names(args, bench_size.names())
    if args.list:
        print('\n'.join(chosen_names(args, all_names())))
        return
    if any(r.generator == 'h2load' for r in rows) and shutil.which('h2load') is None:
        raise SystemExit('h2load is not installed: apt-get install nghttp2-client')
    os.environ.setdefault('GLIBC_TUNABLES', 'glibc.malloc.hugetlb=1')  # as in contrib/systemd
    t = Test((HERE.parent.parent / args.build).resolve(), 'bench')
    bench = Bench(t, args)
    try:
        etcd = pathlib.Path(args.beside).resolve() if args.beside else reference_etcd(t)
        print('older:' if args.beside else t.run([str(etcd), '--version'])[0].splitlines()[0], etcd)
        binaries = {'etcd': etcd, 'cairn': pathlib.Path(args.server or t.bin('cairn')).resolve()}
        if any(r.store in ('small', '1M') for r in rows):
            bench.start(binaries)
            bench.small_store()
        for row in [r for r in rows if r.store == 'small']:
            bench.row(row)
        large = [r for r in rows if r.store == '1M']
        if large:
            bench.large_store()
        for row in large:
            bench.row(row)
        bench.group_rows(binaries, rows)
        if kube_rows := chosen_names(args, bench_kube.names()):
            bench_kube.run(bench, sys.modules[__name__], binaries, kube_rows)
        if size_rows:
            bench_size.run(bench, sys.modules[__name__], binaries, size_rows)
        if watch_rows:
            bench.start_fresh(binaries)
            bench_watch.run(bench, sys.modules[__name__], binaries, watch_rows)
        if backup_rows:
            bench_backup.run(bench, sys.modules[__name__], binaries, backup_rows)
        if space_rows:
            bench_space.run(bench, sys.modules[__name__], binaries, space_rows)
        if abuse_rows:
            bench_abuse.run(bench, sys.modules[__name__], binaries, abuse_rows)
        if usage_rows:
            bench_usage.run(bench, binaries['cairn'])
        if chosen_names(args, bench_standby.names()):
            bench_standby.run(bench, sys.modules[__name__], binaries)
        if chosen_names(args, ['recovery']):  # a new process, whose size does not count as the tools' memory
            subprocess.run([sys.executable, HERE / 'bench_recovery.py', '--build', args.build], check=True)
        if args.table:
            pathlib.Path(args.table).write_text(table(bench.results, bench.baseline) + '\n'.join(['', *bench.lines, '']))
    finally:
        t.close(False)


if __name__ == '__main__':
    main()
