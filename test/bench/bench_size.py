# SPDX-License-Identifier: Apache-2.0
"""Rows of bench.py for the extremes of store size: an empty member, and one with ten million keys."""
import shutil
import time

from bench_watch import Figure
from cairn_test import until

START, START_MS_MAX, START_SHARE_MAX = 'size: start of an empty member', 25, 0.5
LARGE, LARGE_MAX = 'size: puts on ten million keys', 1.2
KEYS, KEYS_QUICK, VALUE = 10_000_000, 2_000_000, 256
BOTH = ('empty', 'full')
ARGS = ['--quota-backend-bytes', str(64 << 30)]
SETTLE_S = 1  # lets a run's remaining work finish: the last commit and the next WAL segment


def names():
    return [START, LARGE]


def run(bench, tools, binaries, chosen):
    bench.is_rt = False
    if START in chosen:
        run_start(bench, tools, binaries)
    if LARGE in chosen:
        run_large(bench, tools, binaries['cairn'])


def run_start(bench, tools, binaries):
    """Measures the CPU time of all threads from a start on a new directory until the member is healthy."""
    cpu = Figure('CPU, ms', 0, 1, START_MS_MAX)
    for _ in range(3 * bench.args.pairs):
        for label, binary in binaries.items():
            server = bench.t.server(binary=binary, name=f'start-{label}').start()
            cpu.add(label, tools.cpu_of(server) * 1000)
            server.stop()
            shutil.rmtree(server.data_dir)
    share = Figure("... of etcd's", 0, 2, START_SHARE_MAX)
    share.add('cairn', cpu.of('cairn') / cpu.of('etcd'))
    bench.report(START, 'etcd / Cairn', [cpu.text(), share.text()])


def puts(bench, tools, server, keys):
    """Returns (wall time, server CPU time) per put, in microseconds."""
    bench.run_number += 1
    used = tools.cpu_of(server)
    r = bench.generate(server, 'put', '--secs', bench.args.secs, '--keys', keys, '--value', VALUE)
    used = tools.cpu_of(server) - used
    time.sleep(SETTLE_S)
    return 1e6 / r['rate'], used * 1e6 / r['ops']


def compare(bench, tools, binary, full, keys):
    """Runs the same load on an empty and a full member. The empty one is created again for each run."""
    figures = [Figure(f'{quantity} per put, us', 0, 1, both=BOTH) for quantity in ('time', 'CPU')]
    for _ in range(3 * bench.args.pairs):
        empty = bench.t.server(binary=binary, name='size-empty', args=ARGS).start()
        time.sleep(SETTLE_S)
        for label, server in zip(BOTH, (empty, full)):
            for figure, value in zip(figures, puts(bench, tools, server, keys)):
                figure.add(label, value)
        empty.stop()
        shutil.rmtree(empty.data_dir)
    for figure in figures:
        ratio = figure.of('full') / figure.of('empty')
        yield f'over {keys} keys, {figure.text()}: {ratio:.2f}x [at most {LARGE_MAX}: {"met" if ratio <= LARGE_MAX else "MISSED"}]'


def run_large(bench, tools, binary):
    keys = KEYS_QUICK if bench.args.quick else KEYS
    full = bench.t.server(binary=binary, name='size-full', args=ARGS).start()
    bench.fill(full, keys, 'key/', VALUE)
    time.sleep(SETTLE_S)  # an index file that is due has been started by then
    until('its index file is written', lambda: not (full.data_dir / 'member/cairn/index-tmp').exists(), tools.HANG_S)
    lines = [line for spread in (tools.SMALL_KEYS, keys) for line in compare(bench, tools, binary, full, spread)]
    bench.report(LARGE, f'empty / with {keys} keys; 20 x 20, {VALUE} B', lines)
    full.stop()
    shutil.rmtree(full.data_dir)
