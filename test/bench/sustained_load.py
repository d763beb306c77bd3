#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs Kubernetes' updates at a fixed rate on three members: `make sustained`, `make sustained ARGS="--rate 5000 --secs 600"`.

cairn_load sends guarded updates in an open loop, and five watchers receive every event with prev_kv. Like kube-apiserver, this
script compacts once per interval to the revision of one interval ago. The members keep a continuous backup in a directory.
Midway, a follower loses its data and is replaced through a learner. The clients use only the other two members, because
cairn_load does not reconnect.

The run fails if a request fails, an event is missing, the backup has a gap or differs, or the members' hashes differ. It only
reports latency, memory and sizes. With --rate 0, it measures the highest rate instead, without a replacement. A plot and
the members' logs are left in BUILD/sustained.
"""
import argparse
import concurrent.futures
import json
import pathlib
import shutil
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
import plot
from bench import QUOTA, cpu_of, revision, status_mib
from cairn_test import ROOT, Test, until
from cluster import Cluster

GB = 1e9
KEEP_FREE_BYTES = 15 * GB
WATCHERS = 5
CATCH_UP_S = 1800
# What each sample holds besides the client's figures: the highest value of any member.
MEMBER_METRICS = {
    'file': 'etcd_mvcc_db_total_size_in_bytes', 'in_use': 'etcd_mvcc_db_total_size_in_use_in_bytes',
    'backup_lag': 'cairn_backup_lag_seconds', 'backup_revision': 'cairn_backup_revision', 'gaps': 'cairn_backup_gaps_total',
    'removed': 'etcd_debugging_mvcc_db_compaction_keys_total', 'peer_bytes': 'etcd_network_peer_sent_bytes_total'}


def metrics_of(member):
    """Returns {name: sum of its series}."""
    totals = {}
    for line in member.get('/metrics')[1].splitlines():
        if not line.startswith('#'):
            series, value = line.rsplit(' ', 1)
            name = series.partition('{')[0]
            totals[name] = totals.get(name, 0) + float(value)
    return totals


def directory_bytes(path):
    return int(subprocess.run(['du', '-sb', path], capture_output=True, text=True).stdout.split()[0])


class Run:
    def __init__(self, t, args):
        self.t, self.args, self.samples, self.events = t, args, [], []
        self.repository = t.dir / 'repository'
        self.repository.mkdir()
        self.cluster = Cluster(t, binary=args.server, args=[
            f'--quota-backend-bytes={QUOTA}', f'--backup-to=file://{self.repository}', *args.flag]).start()
        leader = self.cluster.leader()
        self.replaced = next(m for m in self.cluster.members if m is not leader)
        self.staying = [m for m in self.cluster.members if m is not self.replaced]
        self.begin, self.replacement = time.monotonic(), None

    def note(self, text):
        self.events.append((time.monotonic() - self.begin, text))
        print(f'{self.events[-1][0]:6.0f} s  {text}', flush=True)

    def ctl(self, *args, **kw):
        return self.cluster.ctl(*args, members=self.staying, **kw)

    def replace_member(self):
        m = self.replaced
        member_id = f'{self.cluster.status([m])[m.url]["header"]["member_id"]:x}'
        self.note('member lost')
        m.kill()
        shutil.rmtree(m.data_dir)
        until('the member is removed', lambda: self.ctl('member', 'remove', member_id, ok=False)[2] == 0)
        added = until('the learner is added', lambda: self.ctl(
            'member', 'add', m.name, '--learner', f'--peer-urls={m.peer_url}', '-w', 'json', ok=False)[0])
        m.initial = ('existing', self.cluster.initial_cluster())
        m.start()

        def is_promoted():
            assert m.is_running(), m.log()[-3000:]
            time.sleep(1)
            return self.ctl('member', 'promote', f'{json.loads(added)["member"]["ID"]:x}', ok=False)[2] == 0
        until('the learner is promoted', is_promoted, CATCH_UP_S)
        until('the member has caught up', lambda: m.ctl('endpoint', 'health', ok=False)[2] == 0, CATCH_UP_S)
        self.note('caught up')

    def sample(self, progress):
        """Adds the members' figures to a progress line of cairn_load."""
        is_replacing = self.replacement and not self.replacement.done()  # a new member responds only after its snapshot
        metrics = [metrics_of(m) for m in (self.staying if is_replacing else self.cluster.members)]
        s = progress | {key: max(m.get(name, 0) for m in metrics) for key, name in MEMBER_METRICS.items()}
        s |= {'rss_mib': max(status_mib(m.process.pid, 'VmRSS') for m in self.staying), 'cpu_s': sum(map(cpu_of, self.staying))}
        self.samples.append(s)
        if len(self.samples) % self.args.print_every == 0:
            self.print_window(self.samples[-self.args.print_every - 1:])
        if shutil.disk_usage(self.t.dir).free < KEEP_FREE_BYTES:
            raise SystemExit(f'less than {KEEP_FREE_BYTES / GB:.0f} GB of the disk are free; lower --rate or --compact-every')

    @staticmethod
    def print_window(window):
        def rate(key):
            return (window[-1][key] - window[0][key]) / (window[-1]['secs'] - window[0]['secs'])

        def worst(key):
            return max(s[key] for s in window)
        last = window[-1]
        print(f'{last["secs"]:6.0f} s  {rate("ops"):6.0f}/s  p99 {sorted(s["p99_us"] for s in window)[len(window) // 2] / 1e3:6.1f} ms '
              f'(worst second {worst("p99_us") / 1e3:6.1f})  RSS {last["rss_mib"]:5.0f} MiB  file {last["file"] / GB:5.2f} GB '
              f'({last["in_use"] / GB:5.2f} in use)  removed {rate("removed"):6.0f}/s  behind: watch {worst("watch_lag"):6}, '
              f'backup {worst("backup_lag"):3.0f} s  failed {last["errors"]}', flush=True)

    def load_command(self):
        shape = ['--rate', self.args.rate, '--streams', 250] if self.args.rate else ['--streams', 50]
        return [str(arg) for arg in (
            self.t.build / 'test' / 'bench' / 'cairn_load', '--endpoints', ','.join(m.endpoint for m in self.staying), '--op', 'kube',
            '--prefix', '/registry/pods/some-namespace/object-', '--keys', self.args.objects, '--secs', self.args.secs,
            '--connections', 4, *shape, '--watchers', WATCHERS, '--progress')]

    def load(self, pool):
        """Runs the load and the maintenance. Returns the result of cairn_load."""
        compact_at, compact_to = self.args.compact_every, 0
        generator = subprocess.Popen(self.load_command(), stdout=subprocess.PIPE, text=True)
        self.t.processes.append(generator)
        self.begin, line = time.monotonic(), {}
        for line in map(json.loads, generator.stdout):
            if 'op' in line:
                break
            self.sample(line)
            if compact_at <= line['secs'] < self.args.secs:
                if compact_to:
                    self.ctl('compact', str(compact_to))
                    self.note('compaction')
                compact_at, compact_to = compact_at + self.args.compact_every, revision(self.staying[0])
            if self.args.rate and not self.replacement and line['secs'] >= (self.args.secs - self.args.compact_every / 2) / 2:
                self.replacement = pool.submit(self.replace_member)
        if generator.wait() != 0 and 'op' not in line:
            raise SystemExit(f'cairn_load failed: {line}')
        if self.replacement:
            self.replacement.result()
        return line

    def verify(self):
        last = max(map(revision, self.cluster.members))  # every member has then applied everything
        until('the backup is complete', lambda: metrics_of(self.staying[0])['cairn_backup_revision'] >= last, CATCH_UP_S)
        assert not any(s['gaps'] for s in self.samples), 'the backup has a gap'
        assert not any(metrics_of(m)['cairn_backup_check_failed'] for m in self.cluster.members), 'the backup differs'
        out = self.cluster.ctl('endpoint', 'hashkv', f'--rev={last}', f'--command-timeout={CATCH_UP_S}s', '-w', 'json')[0]
        assert len({e['HashKV']['hash'] for e in json.loads(out)}) == 1, out

    def report(self, r):
        slow = sum(s['p99_us'] > 20_000 for s in self.samples)
        print(f'{r["ops"]} updates at {r["rate"]:.0f}/s, {r["errors"]} failed; {WATCHERS} watchers received every event\n'
              f'latency in ms: p50 {r["p50_us"] / 1e3:.1f}, p99 {r["p99_us"] / 1e3:.1f}, p99.9 {r["p999_us"] / 1e3:.0f}, '
              f'max {r["max_us"] / 1e3:.0f}; p99 was above 20 ms in {slow} of {len(self.samples)} seconds\n'
              f'per update: CPU {self.samples[-1]["cpu_s"] * 1e6 / r["ops"]:.0f} us in the two members with clients, '
              f'{r["load_cpu_us"]:.0f} us in the client; {self.samples[-1]["peer_bytes"] / r["ops"]:.0f} B from the leader to its peers\n'
              f'backup: {directory_bytes(self.repository) / GB:.1f} GB, of which the change log '
              f'{sum(map(directory_bytes, self.repository.glob("*/log"))) / GB:.1f} GB')
        for key, label, unit in (('rss_mib', 'RSS, MiB', 1), ('file', 'file, GB', GB), ('backup_lag', 'backup lag, s', 1),
                                 ('watch_lag', 'watch lag, events', 1)):
            step = self.args.compact_every
            peaks = [max((s[key] for s in self.samples if at < s['secs'] <= at + step), default=0) / unit
                     for at in range(0, self.args.secs, step)]
            print(f'peak {label}, per compaction interval:', ' / '.join(f'{p:.1f}' if p < 100 else f'{p:.0f}' for p in peaks))

    def draw(self, path):
        def series(key, unit):
            return [(s['secs'], s[key] / unit) for s in self.samples]
        path.write_text(plot.svg(self.events, [
            plot.Panel('Latency of each second, ms', {'p99': series('p99_us', 1e3), 'p50': series('p50_us', 1e3)}, is_log=True),
            plot.Panel('Memory of the largest member, MiB', {'RSS': series('rss_mib', 1)}),
            plot.Panel('Database, GB', {'file': series('file', GB), 'in use': series('in_use', GB)}),
            plot.Panel('Backup lag, s', {'lag': series('backup_lag', 1)})]))


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--server', type=lambda path: str(pathlib.Path(path).resolve()), help='default: the one in the build directory')
    ap.add_argument('--rate', type=int, default=13_000, help='updates per second; 0: as many as possible')
    ap.add_argument('--secs', type=int, default=1800)
    ap.add_argument('--compact-every', type=int, default=300, help='seconds')
    ap.add_argument('--objects', type=int, default=50_000, help='number of leases, and of pods')
    ap.add_argument('--print-every', type=int, default=15, help='seconds')
    ap.add_argument('--flag', action='append', default=[], help='an additional flag of the members: --flag=--page-cache=33554432')
    args = ap.parse_args()
    t = Test((ROOT / args.build).resolve(), 'sustained')
    output = t.build / 'sustained'
    output.mkdir(exist_ok=True)
    try:
        run = Run(t, args)
        try:
            result = run.load(concurrent.futures.ThreadPoolExecutor(1))
            run.report(result)
        finally:
            if run.samples:
                run.draw(output / 'sustained.svg')
        run.verify()
        print('the backup is complete, and the members have equal hashes')
        if result['errors']:
            raise SystemExit(f'{result["errors"]} requests failed')
    finally:
        for log in t.dir.glob('*.log'):
            shutil.copy(log, output)
        t.close(False)


if __name__ == '__main__':
    main()
