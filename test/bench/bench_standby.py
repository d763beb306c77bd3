"""The row of bench.py for a standby of etcd: its lag, and what it costs the source.

The lag is the time from a revision's appearance on the source until the standby has it. Both are polled.
"""
import bisect
import contextlib
import subprocess
import threading
import time

from api import KV
from grpc_client import Client

ROW = 'standby: lag, and CPU of the source'
SECS, POLL_S, LAG_GOAL_MS = 10, 0.01, 1000
LOAD = ('--connections', 20, '--streams', 20, '--keys', 10_000, '--value', 256, '--secs', SECS)
SHARES = (1, 0.75, 0.5)  # of the highest rate


def names():
    return [ROW]


class Revisions(threading.Thread):
    """Records (time, revision) of a server until stop() is called."""

    def __init__(self, server):
        super().__init__(daemon=True)
        self.caller, self.samples, self.last = Client(server.client_port), [], None
        self.start()

    def run(self):
        while self.last is None or self.samples[-1][1] < self.last:
            response = self.caller.call(KV + 'Range', key=b'x', serializable=True)
            self.samples.append((time.monotonic(), response.header.revision))
            time.sleep(POLL_S)

    def stop(self, revision):
        """Waits until the server has the revision, and returns the samples."""
        self.last = revision
        self.join(600)
        return self.samples


@contextlib.contextmanager
def reader(bench, cairn, source, kind):
    """Runs a standby or an ordinary watcher of all keys during the block. Yields the standby, or None."""
    if kind == 'standby':
        s = bench.t.server(binary=cairn, name=f'standby-{source.name}', args=[f'--standby-of={source.url}']).start()
        process = s.process
    else:
        s, key = None, ['', '--prefix'] if kind == 'watcher' else ['unused']
        process = subprocess.Popen([bench.t.bin('cairnctl'), '--endpoints', source.endpoint, 'watch', *key], stdout=subprocess.DEVNULL)
        bench.t.processes.append(process)
    time.sleep(2)
    yield s
    process.kill()
    process.wait()


def measure(bench, tools, binaries, kind, rate):
    """Runs the load against a new etcd. Returns (puts per second, its CPU us per put, p99 lag in ms or None)."""
    bench.run_number += 1
    source = bench.t.server(binary=binaries['etcd'], name=f'source-{bench.run_number}', args=['--log-level=warn']).start()
    with reader(bench, binaries['cairn'], source, kind) as standby:
        theirs, ours = Revisions(source), standby and Revisions(standby)
        used = tools.cpu_of(source)
        r = bench.generate(source, 'put', *LOAD, *(('--rate', rate) if rate else ()))
        last, lag_ms = tools.revision(source), None
        written = theirs.stop(last)
        if standby:
            times, revisions = zip(*ours.stop(last))
            lags = sorted(max(0, times[bisect.bisect_left(revisions, revision)] - at) for at, revision in written)
            lag_ms = lags[len(lags) * 99 // 100] * 1000
        cpu_us = (tools.cpu_of(source) - used) * 1e6 / r['ops']
    source.kill()
    return r['rate'], cpu_us, lag_ms


def run(bench, tools, binaries):
    highest, lines = measure(bench, tools, binaries, 'none', 0)[0], []

    def runs(kind, share):
        return [measure(bench, tools, binaries, kind, 0 if share == 1 else round(highest * share)) for _ in range(bench.args.pairs)]

    def column(results, i, digits=0):
        return ' / '.join(f'{r[i]:.{digits}f}' for r in results)

    for share in SHARES:
        results = runs('standby', share)
        verdict = 'met' if max(r[2] for r in results) < LAG_GOAL_MS else 'MISSED'
        lines.append(f'{column(results, 0)} puts/s{" (saturated)" if share == 1 else ""}: p99 lag {column(results, 2)} ms '
                     f'[below {LAG_GOAL_MS}: {verdict}]')
    lines.append(f'CPU us per put at {share:.0%} of the highest rate: alone {column(runs("none", share), 1, 1)}, '
                 f'with one watcher {column(runs("watcher", share), 1, 1)}, with the standby {column(results, 1, 1)}')
    bench.report(ROW, 'every run', lines)
