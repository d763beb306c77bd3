"""Rows of bench.py about greedy clients: what an innocent one has to wait beside each kind of them, and what it costs the
member (test/lib/abuse.py, well_behaved_client.py).  Figures are those of a client in Python, the same for both."""
import time

from abuse import KINDS, Abuse, fill
from bench_watch import Figure
from well_behaved_client import WellBehavedClient
from endpoint import Endpoint

KEYS, CLIENTS = 100_000, 5
PREFIX = 'abuse: '


def measure_client(server, kind, secs):
    """An innocent client, after so long beside some of one kind (None: alone)."""
    way = Endpoint(server.client_port)
    with Abuse([(kind, way, f'{kind}/{i}') for i in range(CLIENTS if kind else 0)]), WellBehavedClient(way) as i:
        time.sleep(secs)
    return i


def names():
    return [PREFIX + kind for kind in KINDS]


def run(bench, tools, binaries, chosen):
    bench.is_rt = False
    alone = Figure('alone: p99 ms', -1)
    for name in chosen:
        bench.start_fresh(binaries)
        p50, p99, most = Figure('p50 ms', 0), Figure('p99 ms', -1), Figure('longest ms', 0)
        wrong, size = Figure('went wrong', 0, 0, most=0), Figure('peak MiB', -1, 0)
        for who, server in bench.servers.items():
            fill(Endpoint(server.client_port), KEYS)
            if not alone.values.get(who):
                alone.add(who, measure_client(server, None, bench.args.secs).p99_ms)
            tools.peak_reset(server.process.pid)
            i = measure_client(server, name[len(PREFIX):], bench.args.secs)
            for figure, value in ((p50, i.p50_ms), (p99, i.p99_ms), (most, i.max_ms), (wrong, len(i.wrong)),
                                  (size, tools.status_mib(server.process.pid, 'VmHWM'))):
                figure.add(who, value)
        figures = [p50, p99, most, wrong, size]
        bench.tell(name, 'etcd / Cairn', [f.text() for f in figures])
    print(alone.text())
