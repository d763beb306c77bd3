"""Rows of bench.py for watches and leases. Each runs against etcd and then Cairn, and reports whether Cairn is
better.

The load comes from cairn_load_watch (load_watch.c).
"""
import contextlib
import json
import os
import statistics
import subprocess
import threading
import time

from cairn_test import free_port
from cluster import Cluster
from heartbeat_proxy import Proxy

HANG_S = 1200
FAN_WATCHES, FAN_STREAMS, FAN_CONNECTIONS = 10_000, 100, 10
OWN_WATCHES = 1_000
CATCH_UP_REVS = 500_000
IDLE_WATCHES, IDLE_BYTES_MAX = 100_000, 300
LEASES, LEASES_QUICK = 1_000_000, 100_000
EXPIRING, EXPIRING_ID, EXPIRING_TTL_S = 50_000, 1 << 40, 60
TICK_S, GAP_TICKS_MAX = 0.1, 2
EXPIRED = 'etcd_debugging_server_lease_expired_total'


class Figure:
    """One metric, measured for both servers. `name` includes the unit.

    `better` is 1 if higher is better, -1 if lower is better, and 0 for no comparison. `limit` is an upper bound for
    the second server.
    """

    def __init__(self, name, direction=0, digits=1, limit=None, both=('etcd', 'cairn')):
        self.name, self.direction, self.digits, self.limit, self.both = name, direction, digits, limit, both
        self.values = {}

    def add(self, label, value):
        self.values.setdefault(label, []).append(value)

    def of(self, label):
        return statistics.median(self.values[label])

    def text(self):
        c = self.of(self.both[1])
        is_cairn_only = self.both[0] not in self.values
        e = c if is_cairn_only else self.of(self.both[0])
        out = f'{self.name}: ' + ('' if is_cairn_only else f'{e:.{self.digits}f} / ') + f'{c:.{self.digits}f}'
        if self.limit is not None:
            out += f' [at most {self.limit:g}: {"met" if c <= self.limit else "MISSED"}]'
        if self.direction and not is_cairn_only:
            is_met = c > e if self.direction > 0 else c < e or c == 0
            out += f' [{c / e if e else 0:.2f}x, better: {"met" if is_met else "MISSED"}]'
        return out


class Watches:
    """The watch and lease benchmarks. `bench` holds the servers by name; `tools` is the bench.py module."""

    def __init__(self, bench, tools):
        self.bench, self.tools = bench, tools
        self.program = bench.t.build / 'test' / 'bench' / 'cairn_load_watch'

    def command(self, server, op, *extra):
        return [str(self.program), '--endpoint', server.endpoint, '--op', op, *map(str, extra)]

    def begin(self, server, op, *extra):
        return subprocess.Popen(self.command(server, op, *extra), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                preexec_fn=self.bench.before_exec if self.bench.is_rt else None)

    def end(self, process):
        out = process.communicate('\n', timeout=HANG_S)[0]
        if process.returncode != 0:
            raise SystemExit(f'{process.args} exited with status {process.returncode}')
        return json.loads(out)

    def load(self, server, op, *extra):
        return self.end(self.begin(server, op, *extra))

    def priority(self):
        servers = self.bench.servers.values()
        pids = [pid for s in servers for pid in self.tools.pids_of(s)]
        self.bench.is_rt = self.bench.args.rt != 'never'
        self.bench.is_rt = all([self.tools.set_priority(pid, self.bench.is_rt) for pid in pids]) and self.bench.is_rt

    def pairs(self, fn):
        """Calls fn(label, server) for the servers alternately, --pairs times."""
        self.priority()
        for _ in range(self.bench.args.pairs):
            for label, server in self.bench.servers.items():
                fn(label, server)

    def report(self, name, figures):
        title = f'{name}{" [rt]" if self.bench.is_rt else ""}'
        self.bench.report(title, 'etcd / Cairn', [f.text() for f in figures])

    def restart_all(self):
        for server in self.bench.servers.values():
            self.bench.restart(server)

    # ---- watches ----

    def fan_out(self, name):
        rate, cpu = Figure('events /s', 1, 0), Figure('server CPU us per event', -1, 2)
        puts, p99 = Figure('puts /s', 1, 0), Figure('put p99 us', 0, 0)

        def run(label, server):
            used = self.tools.cpu_of(server)
            r = self.load(server, 'watch', '--watches', FAN_WATCHES, '--streams', FAN_STREAMS, '--connections', FAN_CONNECTIONS,
                          '--puts', 4, '--secs', self.bench.args.secs, '--prefix', 'fan/')
            cpu.add(label, (self.tools.cpu_of(server) - used) * 1e6 / r['events'])
            for figure, key in ((rate, 'event_rate'), (puts, 'rate'), (p99, 'p99_us')):
                figure.add(label, r[key])
        self.pairs(run)
        self.report(name, [rate, cpu, puts, p99])

    def distinct_keys(self, name):
        rate, cpu, p99 = Figure('puts, each with its event, /s', 1, 0), Figure('server CPU us per put', -1, 1), Figure('put p99 us', -1, 0)

        def run(label, server):
            used = self.tools.cpu_of(server)
            r = self.load(server, 'watch', '--own', '--watches', OWN_WATCHES, '--keys', OWN_WATCHES, '--streams', FAN_STREAMS,
                          '--connections', FAN_CONNECTIONS, '--puts', 200, '--secs', self.bench.args.secs, '--prefix', 'own/')
            cpu.add(label, (self.tools.cpu_of(server) - used) * 1e6 / r['answers'])
            rate.add(label, r['event_rate'])
            p99.add(label, r['p99_us'])
        self.pairs(run)
        self.report(name, [rate, cpu, p99])

    def catch_up(self, name):
        first = {}
        for label, server in self.bench.servers.items():
            first[label] = self.tools.revision(server) + 1
            self.bench.generate(server, 'put', '--count', CATCH_UP_REVS, '--keys', 1000, '--prefix', 'behind/')
        baseline, concurrent = Figure('put p99 us without', -1, 0), Figure('put p99 us with', -1, 0)
        ratio, rate, puts = Figure('p99 ratio, with / without', 0, 2, limit=1.2), Figure('events /s', 1, 0), Figure('puts /s with', 1, 0)

        def run(label, server):
            shape = ('--puts', 4, '--secs', self.bench.args.secs, '--prefix', 'beside/')
            a = self.load(server, 'puts', *shape)
            reader = self.begin(server, 'behind', '--secs', self.bench.args.secs + 0.5, '--prefix', 'behind/', '--rev', first[label],
                                '--count', CATCH_UP_REVS)
            time.sleep(0.2)
            b = self.load(server, 'puts', *shape)
            e = self.end(reader)
            baseline.add(label, a['p99_us'])
            concurrent.add(label, b['p99_us'])
            ratio.add(label, b['p99_us'] / a['p99_us'])
            rate.add(label, e['event_rate'])
            puts.add(label, b['rate'])
        self.pairs(run)
        self.report(name, [baseline, concurrent, ratio, rate, puts])

    def idle(self, name):
        same, own = (Figure(f'bytes per watch {layout}', -1, 0, limit=IDLE_BYTES_MAX)
                     for layout in ('on one prefix', 'on distinct keys'))
        for figure, flags in ((same, []), (own, ['--own'])):
            for label, server in self.bench.servers.items():
                self.bench.restart(server)
                time.sleep(1)
                before = self.bench.rss(server)
                p = self.begin(server, 'idle', '--watches', IDLE_WATCHES, '--streams', 100, '--connections', 10, *flags)
                p.stdout.readline()
                time.sleep(1)
                figure.add(label, (self.bench.rss(server) - before) * (1 << 20) / IDLE_WATCHES)
                p.communicate('\n')
        self.report(name, [same, own])

    # ---- leases ----

    def leases(self, name):
        count = LEASES_QUICK if self.bench.args.quick else LEASES
        grants, bytes_each = Figure('grants /s', 1, 0), Figure('bytes per lease', -1, 0)
        renewals = [(n, Figure(f'keepalives /s, {n} streams', 1, 0), Figure(f'server CPU us each, {n} streams', -1, 1))
                    for n in (10, 100)]
        self.restart_all()
        self.priority()
        for label, server in self.bench.servers.items():
            before = self.bench.rss(server)
            r = self.load(server, 'grant', '--watches', count, '--puts', 200, '--ttl', 1_000_000)
            grants.add(label, r['rate'])
            bytes_each.add(label, (self.bench.rss(server) - before) * (1 << 20) / count)

        def run(label, server):
            for n, rate, cpu in renewals:
                used = self.tools.cpu_of(server)
                r = self.load(server, 'keepalive', '--watches', count, '--streams', n, '--connections', 10, '--secs',
                              self.bench.args.secs)
                cpu.add(label, (self.tools.cpu_of(server) - used) * 1e6 / r['answers'])
                rate.add(label, r['rate'])
        self.pairs(run)
        self.report(f'{name}: {count}', [grants, bytes_each, *(f for _, rate, cpu in renewals for f in (rate, cpu))])

    def expiry(self, name, binaries):
        """Measures mass lease expiry on three members, each with a proxy that records heartbeats."""
        count = LEASES_QUICK if self.bench.args.quick else LEASES
        secs, gap, rate = Figure('s until all expired', -1), Figure('longest heartbeat gap, ms', 0, 0, limit=GAP_TICKS_MAX * TICK_S * 1000), \
            Figure('keepalives /s meanwhile', 1, 0)
        for label, binary in binaries.items():
            # The proxies run in this process and need the same priority as the members.
            self.tools.set_priority(os.getpid(), self.bench.args.rt != 'never')
            c = ProxiedCluster(self.bench.t.part(f'{label}-expiry'), binary=str(binary), args=['--log-level', 'warn']).start()
            self.bench.servers = {label: c}
            self.priority()
            leader = c.leader()
            self.load(leader, 'grant', '--watches', count, '--puts', 200, '--ttl', 1_000_000)
            begin = time.monotonic()
            self.load(leader, 'grant', '--watches', EXPIRING, '--first', EXPIRING_ID, '--puts', 200, '--ttl', EXPIRING_TTL_S)
            due = begin + EXPIRING_TTL_S - 1
            time.sleep(max(0, due - time.monotonic()))
            stop, rates = threading.Event(), []
            renewing = threading.Thread(target=self.renew, args=(leader, count, stop, rates))
            renewing.start()
            while metric(leader, EXPIRED) < EXPIRING:
                if time.monotonic() > due + HANG_S:
                    raise SystemExit(f'{label}: leases do not expire')
                time.sleep(0.1)
            secs.add(label, time.monotonic() - due - 1)
            gap.add(label, leader.proxy.longest(due) * 1000)
            stop.set()
            renewing.join()
            rate.add(label, statistics.median(rates))
            for m in c.members:
                m.stop()
        self.bench.servers = {}
        self.report(f'{name}, with {count} live leases', [secs, gap, rate])

    def renew(self, server, count, stop, rates):
        while not stop.is_set():
            rates.append(self.load(server, 'keepalive', '--watches', count, '--streams', 10, '--connections', 10, '--secs', 1)['rate'])


def metric(server, name):
    """Returns the sum of all series of a metric, or 0 if the server is unreachable."""
    with contextlib.suppress(OSError):
        return sum(float(line.rsplit(' ', 1)[1]) for line in server.get('/metrics', timeout=60)[1].splitlines()
                   if line.startswith((name + ' ', name + '{')))
    return 0


class ProxiedCluster(Cluster):
    """A cluster in which each member's advertised peer URL is served by a heartbeat-recording proxy."""

    def __init__(self, *a, **kw):
        super().__init__(*a, **kw)
        for m in self.members:
            peer_port = free_port()
            m.proxy = Proxy(m.peer_port, peer_port)
            m.args = m.args + ['--listen-peer-urls', f'http://127.0.0.1:{peer_port}']
            m.command = lambda m=m: without_listen(type(m).command(m), m)


def without_listen(command, m):
    """Removes the first --listen-peer-urls, which has the advertised port that the proxy now uses."""
    at = command.index('--listen-peer-urls')
    return command[:at] + command[at + 2:]


ROWS = [
    ('watch: 10,000 on one prefix over 100 streams', Watches.fan_out),
    ('watch: 1,000 on distinct keys', Watches.distinct_keys),
    ('watch: 500,000 revisions behind', Watches.catch_up),
    ('watch: 100,000 idle', Watches.idle),
    ('lease: live and renewed', Watches.leases),
]
EXPIRY_ROW = 'lease: 50,000 expire at once, three members'


def names():
    return [name for name, _ in ROWS] + [EXPIRY_ROW]


def run(bench, tools, binaries, chosen):
    """Runs the chosen rows. The expiry row stops the servers of `bench` and starts its own clusters."""
    w = Watches(bench, tools)
    for name, fn in ROWS:
        if name in chosen:
            fn(w, name)
    if EXPIRY_ROW in chosen:
        for server in bench.servers.values():
            for m in tools.members_of(server):
                m.stop()
        w.expiry(EXPIRY_ROW, binaries)
