# SPDX-License-Identifier: Apache-2.0
"""Rows of bench.py with Go clients: the traffic of Kubernetes (kube_load/), and etcd's own `benchmark` tool.

Both run against three members, except the compaction of an idle member. Kubernetes uses mutual TLS.
Every run is printed, in the order etcd / Cairn.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import statistics
import subprocess
import time

import reference
from cairn_test import Skip
from process_faults import throttle

HERE = pathlib.Path(__file__).resolve().parent
HANG_S = 1200
STEADY, COMPACTING, LIST, SATURATED = ('kube: 1,000 updates/s', 'kube: 1,000 updates/s during a compaction', 'kube: paged list',
                                       'kube: saturated updates')
LIGHT, THROTTLED, TAIL = 'kube: light load', 'kube: 500 write IOPS', 'tail latency'
TAIL_RATE = 500  # updates/s; on two cores, etcd does not hold 1,000 during a compaction
IDLE = 'kube: maintenance of an idle member'
TOOL = {'etcd benchmark: put': ['put', '--key-size=32', '--val-size=256', '--key-space-size=10000'],
        'etcd benchmark: txn-put': ['txn-put', '--key-size=32', '--val-size=256', '--key-space-size=10000'],
        'etcd benchmark: range': ['range', 'bench']}
# By --quick. The full steady run fills one WAL segment, so that the device bytes include the preparation of the next.
SIZES = {False: {'objects': 50_000, 'secs': 15, 'steady_secs': 43, 'deleted': 1_000_000, 'requests': 100_000},
         True: {'objects': 10_000, 'secs': 3, 'steady_secs': 3, 'deleted': 100_000, 'requests': 10_000}}
# The highest ratio to etcd that each figure should have.
GOALS = {(STEADY, 'device KB per op and member'): 1, (STEADY, 'CPU us per op'): 0.5, (LIST, 'later lists, CPU us per pod'): 0.5,
         (LIGHT, 'idle, on average, CPU ms per s'): 0.5, (LIGHT, '10 updates/s, during a pass, CPU ms per s'): 0.5,
         (LIGHT, '10 updates/s, between passes, CPU ms per s'): 0.5,
         (SATURATED, 'CPU us per op'): 1, (IDLE, 'compaction, s'): 0.5}
# The schedule of src/member/integrity/divergence_check.h: its first pass, its speed, and the share of the time that it runs.
FIRST_PASS_S, PASS_BYTES_PER_S, PASS_SHARE = 10, 4e6, 0.2
SETTLE_S = 1  # for the last commit of the database


def names():
    return [LIGHT, LIST, SATURATED, STEADY, COMPACTING, TAIL, THROTTLED, IDLE, *TOOL]


def device_bytes(directory):
    """Returns the bytes written to the whole device of `directory`, after flushing the page cache, or NaN without a device."""
    os.sync()
    device = os.stat(directory).st_dev
    with contextlib.suppress(OSError):
        return 512 * int(pathlib.Path(f'/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat').read_text().split()[6])
    return float('nan')


class Runs:
    """The figures of one row, for both servers."""

    def __init__(self, bench, name):
        self.bench, self.name, self.figures = bench, name, {}

    def add(self, label, figures):
        for figure, value in figures.items():
            self.figures.setdefault(figure, {}).setdefault(label, []).append(value)

    def line(self, figure):
        runs = self.figures[figure]
        ratio = statistics.median(runs['cairn']) / statistics.median(runs['etcd'])
        cells = [', '.join(f'{v:.0f}' if v >= 100 else f'{v:.1f}' for v in runs[label]) for label in ('etcd', 'cairn')]
        goal = GOALS.get((self.name, figure)) if self.bench.baseline == 'etcd' else None
        verdict = f'  [at most {goal:.2f}: {"met" if ratio <= goal else "MISSED"}]' if goal else ''
        return f'{figure}: {cells[0]} / {cells[1]}; ratio of the medians {ratio:.2f}{verdict}'

    def report(self):
        self.bench.report(self.name, 'etcd / Cairn', [self.line(figure) for figure in self.figures])


class Kube:
    def __init__(self, bench, tools):
        self.bench, self.tools, self.sizes = bench, tools, SIZES[bench.args.quick]

    def measure(self, cluster, run):
        """Returns the figures of `run`, a function that returns those of the client, including `ops`."""
        pids = self.tools.pids_of(cluster)
        for pid in pids:
            self.tools.peak_reset(pid)
        written, cpu = device_bytes(self.bench.t.dir), self.tools.cpu_of(cluster)
        r = run()
        cpu = self.tools.cpu_of(cluster) - cpu
        time.sleep(SETTLE_S)
        written = device_bytes(self.bench.t.dir) - written
        return {'ops/s': r['rate'], 'p50 ms': r['p50_ms'], 'p99 ms': r['p99_ms'], 'CPU us per op': cpu * 1e6 / r['ops'],
                'device KB per op and member': written / 1000 / r['ops'] / len(pids),
                'peak MiB': max(self.tools.status_mib(pid, 'VmHWM') for pid in pids)}

    @contextlib.contextmanager
    def client(self, cluster, *args):
        """Starts kube_load, and yields a function that lets it run and returns its result."""
        program = reference.build_go_client(self.bench.t.build, HERE / 'kube_load', 'kube-load')
        command = [program, f'-endpoints={self.tools.endpoints_of(cluster)}', f'-objects={self.sizes["objects"]}',
                   f'-certs={cluster.certs}', f'-duration={self.sizes["secs"]}s', *args]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as p:
            def run():
                out = p.communicate('\n', timeout=HANG_S)[0]
                if p.returncode != 0:
                    raise SystemExit(f'{command} failed')
                return json.loads(out)
            try:
                p.stdout.readline()
                yield run
            finally:
                p.kill()

    def load(self, cluster, *args):
        with self.client(cluster, *args) as run:
            return self.measure(cluster, run)

    @staticmethod
    def restart(cluster):
        for m in cluster.members:
            m.stop()
        cluster.start()

    def cpu_ms_per_s(self, cluster, run):
        begin, cpu = time.monotonic(), self.tools.cpu_of(cluster)
        run()
        return 1000 * (self.tools.cpu_of(cluster) - cpu) / (time.monotonic() - begin)

    def run_light(self, cluster):
        """A restart starts a pass of Cairn's divergence check at a known time. etcd is measured at the same times."""
        self.restart(cluster)
        begin, figures = time.monotonic() + FIRST_PASS_S + SETTLE_S, {}
        pass_s = 1.1 * self.sizes['objects'] * 6000 / PASS_BYTES_PER_S
        for when, at in (('during a pass', begin), ('between passes', begin + pass_s)):
            with self.client(cluster, '-rate=10', 'update') as run:
                time.sleep(max(0, at - time.monotonic()))
                figures[f'idle, {when}'] = self.cpu_ms_per_s(cluster, lambda: time.sleep(self.sizes['secs']))
                figures[f'10 updates/s, {when}'] = self.cpu_ms_per_s(cluster, run)
        figures['idle, on average'] = PASS_SHARE * figures['idle, during a pass'] + (1 - PASS_SHARE) * figures['idle, between passes']
        return {f'{name}, CPU ms per s': value for name, value in figures.items()}

    def light_row(self):
        """The machine is nearly idle, so both servers run at the same time."""
        runs = Runs(self.bench, LIGHT)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            for _ in range(self.bench.args.pairs):
                for label, figures in zip(self.bench.servers, pool.map(self.run_light, self.bench.servers.values())):
                    runs.add(label, figures)
        runs.report()

    def run_lists(self, _, cluster):
        self.restart(cluster)
        first, *later = (self.load(cluster, 'list') for _ in range(6))
        return {'first list, CPU us per pod': first['CPU us per op'], 'peak MiB': later[-1]['peak MiB'],
                'later lists, CPU us per pod': statistics.mean(r['CPU us per op'] for r in later)}

    def warm_up(self, cluster):
        """Writes until every member has purged or recycled a WAL segment."""
        for _ in range(0 if self.bench.args.quick else 40):
            if not any(list(m.data_dir.glob(f'member/wal/{0:016}-*')) for m in cluster.members):
                return
            self.run_once(SATURATED, cluster)
        print('  no WAL segment has been recycled yet')

    def tail_row(self):
        """Runs once: Cairn at half of its maximum, then both servers at TAIL_RATE. A failed request ends the run."""
        secs = self.sizes['secs'] if self.bench.args.quick else self.bench.args.tail_secs
        half = round(self.run_once(SATURATED, self.bench.servers['cairn'])['ops/s'] / 2)
        for label, rate in (('cairn', half), ('cairn', TAIL_RATE), ('etcd', TAIL_RATE)):
            cluster = self.bench.servers[label]
            r = self.load(cluster, f'-rate={rate}', f'-duration={secs}s', f'-compact-every={secs / 3}s', 'update')
            self.bench.report(TAIL, f'{label}, {rate} updates/s for {secs} s', [f'{name}: {value:.1f}' for name, value in r.items()])
            self.bench.compact(cluster)

    def throttled_row(self):
        """Gives each member its own limit, as its own volume would. With cgroup v1, only synchronous writes count."""
        try:
            for cluster in self.bench.servers.values():
                for pid in self.tools.pids_of(cluster):
                    throttle(self.bench.t, 'write', 500).write_text(str(pid))
        except Skip as e:
            print(f'{THROTTLED}: skipped: {e}')
            return
        self.row(THROTTLED, self.run_once)

    def run_once(self, name, cluster):
        if name == STEADY:
            self.warm_up(cluster)
        if name == COMPACTING:  # creates the history to compact
            self.load(cluster, '-rate=0', 'update')
        option = {STEADY: f'-duration={self.sizes["steady_secs"]}s', SATURATED: '-rate=0', COMPACTING: '-compact',
                  THROTTLED: '-rate=1000'}[name]
        figures = self.load(cluster, option, 'update')
        self.bench.compact(cluster)
        return figures

    def run_tool(self, name, cluster):
        program = self.bench.t.build / 'interop' / 'etcd-benchmark'
        if not program.exists():
            reference.go_build(HERE / 'etcd_benchmark', program, 'go.etcd.io/etcd/v3/tools/benchmark')

        def run():
            out = self.bench.t.run([str(program), f'--endpoints={self.tools.endpoints_of(cluster)}', '--conns=20', '--clients=400',
                                    *TOOL[name], f'--total={self.sizes["requests"]}'], timeout=HANG_S)[0]
            if 'Error distribution' in out:
                raise SystemExit(f'{name}: {out}')
            ms = {p: 1000 * float(re.search(rf'{p}% in ([\d.]+)', out)[1]) for p in (50, 99)}
            return {'ops': self.sizes['requests'], 'rate': float(re.search(r'Requests/sec:\s+([\d.]+)', out)[1]),
                    'p50_ms': ms[50], 'p99_ms': ms[99]}
        figures = self.measure(cluster, run)
        del figures['device KB per op and member']
        return figures

    def run_idle(self, _, server):
        """Deletes many keys, and times their compaction and the defragmentation that follows."""
        self.bench.fill(server, self.sizes['deleted'], 'key/', 256)
        server.ctl('--command-timeout', f'{HANG_S}s', 'del', '--prefix', 'key/')
        server.ctl('put', 'bench', 'v')  # a compaction keeps the deletions of its own revision
        time.sleep(2 * SETTLE_S)
        begin = time.monotonic()
        self.bench.compact(server)
        compacted = time.monotonic()
        self.bench.t.run([str(self.bench.t.bin('cairnctl')), '--endpoints', server.endpoint, '--command-timeout', f'{HANG_S}s',
                          'defrag'], timeout=HANG_S)
        return {'compaction, s': compacted - begin, 'compaction and defragmentation, s': time.monotonic() - begin}

    def row(self, name, run_once):
        runs = Runs(self.bench, name)
        for _ in range(self.bench.args.pairs):
            for label, server in self.bench.servers.items():
                runs.add(label, run_once(name, server))
        runs.report()


def run(bench, tools, binaries, chosen):
    bench.is_rt = False
    kube = Kube(bench, tools)
    if workloads := [name for name in chosen if name != IDLE and name not in TOOL]:
        bench.start_group(binaries, 3, True, 'kube')
        for cluster in bench.servers.values():
            with kube.client(cluster, 'fill') as fill:
                fill()
        special = {LIGHT: kube.light_row, TAIL: kube.tail_row, THROTTLED: kube.throttled_row}
        for name in workloads:
            if name in special:
                special[name]()
            else:
                kube.row(name, kube.run_lists if name == LIST else kube.run_once)
    if IDLE in chosen:
        bench.start_fresh(binaries)
        kube.row(IDLE, kube.run_idle)
    if workloads := [name for name in chosen if name in TOOL]:
        bench.start_group(binaries, 3, False, 'tool')
        for cluster in bench.servers.values():
            cluster.ctl('put', 'bench', 'v' * 256)
        for name in workloads:
            kube.row(name, kube.run_tool)
