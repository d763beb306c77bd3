"""Rows of bench.py for abusive clients: the latency of a well-behaved client, and the member's memory, under each
kind of abuse (test/lib/abuse.py, test/lib/well_behaved_client.py). The same Python client measures both servers.
"""
import time

from abuse import KINDS, Abuse, fill
from bench_watch import Figure
from endpoint import Endpoint
from well_behaved_client import WellBehavedClient

KEYS, CLIENTS = 100_000, 5
PREFIX = 'abuse: '


def measure_client(server, kind, secs):
    """Runs a well-behaved client for `secs` alongside abusive clients of one kind (None: alone), and returns it."""
    endpoint = Endpoint(server.client_port)
    with Abuse([(kind, endpoint, f'{kind}/{i}') for i in range(CLIENTS if kind else 0)]), WellBehavedClient(endpoint) as i:
        time.sleep(secs)
    return i


def names():
    return [PREFIX + kind for kind in KINDS]


def run(bench, tools, binaries, chosen):
    bench.is_rt = False
    baseline = Figure('alone: p99 ms', -1)
    for name in chosen:
        bench.start_fresh(binaries)
        p50, p99, longest = Figure('p50 ms', 0), Figure('p99 ms', -1), Figure('longest ms', 0)
        wrong, size = Figure('errors', 0, 0, limit=0), Figure('peak MiB', -1, 0)
        for label, server in bench.servers.items():
            fill(Endpoint(server.client_port), KEYS)
            if not baseline.values.get(label):
                baseline.add(label, measure_client(server, None, bench.args.secs).p99_ms)
            tools.peak_reset(server.process.pid)
            i = measure_client(server, name[len(PREFIX):], bench.args.secs)
            for figure, value in ((p50, i.p50_ms), (p99, i.p99_ms), (longest, i.max_ms), (wrong, len(i.wrong)),
                                  (size, tools.status_mib(server.process.pid, 'VmHWM'))):
                figure.add(label, value)
        figures = [p50, p99, longest, wrong, size]
        bench.report(name, 'etcd / Cairn', [f.text() for f in figures])
    print(baseline.text())
