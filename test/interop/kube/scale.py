#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Scales deployments up and down through two kube-apiservers, on three etcd members and on three Cairn members.

    test/interop/kube/scale.py --pods 1000 --pairs 3

kube-controller-manager (see kube/build.sh) must be in the same directory as the apiserver. kube/client binds, starts
and terminates pods immediately and writes the Events that a scheduler and kubelets would.

Prints the storage latency per operation as measured by the apiservers and by the members. The difference is time
spent in the apiservers and the operating system.
"""
import argparse
import collections
import pathlib
import re
import statistics
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent.parent
sys.path[:0] = [str(ROOT / 'test' / subdir) for subdir in ('lib', 'bench', 'interop')]
import reference
from bench import cpu_of
from cairn_test import HANG_S, Skip, Test, until
from cluster import Cluster, https_get
from control_plane import ApiServer, ControllerManager, Kubelets

DEPLOYMENTS = '/apis/apps/v1/namespaces/default/deployments'
DEPLOYMENT_COUNT = 20
CONVERGE_TIMEOUT_S = 10 * HANG_S  # long enough for thousands of pods on two cores
SAMPLE = re.compile(r'(\w+)_bucket\{(.*)\} (\d+)')
STAGES = 'cairn_request_stage_seconds'


def buckets(text, family, label):
    """Parses a histogram from /metrics output into {label value: {upper bound: cumulative count}}."""
    out = collections.defaultdict(collections.Counter)
    for name, labels, count in SAMPLE.findall(text):
        if name == family:
            parsed = dict(re.findall(r'(\w+)="([^"]*)"', labels))
            out[parsed[label]][float(parsed['le'])] += int(count)
    return out


class HistogramDelta:
    """The growth of one histogram, summed over several /metrics endpoints, since this object was created."""

    def __init__(self, pages, family, label):
        self.pages, self.family, self.label = pages, family, label
        self.before = self.read()

    def read(self):
        total = collections.defaultdict(collections.Counter)
        for one in self.pages:
            for value, counts in buckets(one(), self.family, self.label).items():
                total[value].update(counts)
        return total

    def delta(self):
        """Returns the new counts per label value, and their sum under 'all'."""
        now = self.read()
        new = {value: {le: n - self.before[value][le] for le, n in counts.items()} for value, counts in now.items()}
        total = collections.Counter()
        for counts in new.values():
            total.update(counts)
        new['all'] = total
        return {value: counts for value, counts in new.items() if counts and max(counts.values()) > 0}


def quantile_ms(counts, q):
    """Estimates a quantile by linear interpolation within a bucket, as Prometheus does."""
    rows = sorted(counts.items())
    want, low, below = q * rows[-1][1], 0.0, 0
    for le, n in rows:
        if n >= want:
            if le == float('inf'):
                return low * 1000
            return (low + (le - low) * (want - below) / max(n - below, 1)) * 1000
        low, below = le, n
    return low * 1000


def deployment(i, replicas):
    labels = {'app': f'd-{i}'}
    return {'metadata': {'name': f'd-{i}'}, 'spec': {
        'replicas': replicas, 'selector': {'matchLabels': labels}, 'template': {
            'metadata': {'labels': labels}, 'spec': {'containers': [{'name': 'c', 'image': 'i'}]}}}}


def scale(api, i, replicas):
    path = f'{DEPLOYMENTS}/d-{i}/scale'
    while True:
        now = api.ok('GET', path)
        now['spec']['replicas'] = replicas
        status, r = api.call('PUT', path, now)
        if status == 200:
            return
        assert status == 409, r


def wait_for_pods(api, pods):
    def counts():
        states = [d.get('status', {}) for d in api.ok('GET', DEPLOYMENTS + '?resourceVersion=0')['items']]
        return [sum(s.get(name, 0) for s in states) for name in ('replicas', 'readyReplicas')]
    until(f'{pods} ready pods', lambda: counts() == [pods, pods] or time.sleep(0.4), CONVERGE_TIMEOUT_S, counts)


def load(apis, pods):
    """Scales the deployments to full size, to half, to full size again, and to zero."""
    each = pods // DEPLOYMENT_COUNT
    for i in range(DEPLOYMENT_COUNT):
        apis[i % 2].ok('POST', DEPLOYMENTS, deployment(i, each))
    wait_for_pods(apis[0], each * DEPLOYMENT_COUNT)
    for replicas in each // 2, each, 0:
        for i in range(DEPLOYMENT_COUNT):
            scale(apis[i % 2], i, replicas)
        wait_for_pods(apis[1], replicas * DEPLOYMENT_COUNT)


def print_latencies(title, by_value):
    for value, counts in sorted(by_value.items()):
        print(f'    {title:22} {value:20} {max(counts.values()):7} times  p50 {quantile_ms(counts, 0.5):7.1f} ms  '
              f'p99 {quantile_ms(counts, 0.99):7.1f} ms', flush=True)


def measure(t, name, binary, pods):
    """Runs the load and returns the p50 and p99 latency, in ms, of all the apiservers' storage requests."""
    c = Cluster(t, binary=binary, is_tls=True, args=['--watch-progress-notify-interval=5s', '--metrics=extensive'])
    c.start()
    apis = [ApiServer(t, c.members) for _ in range(2)]
    ControllerManager(apis[0])
    Kubelets(apis)
    apiserver_latency = HistogramDelta([lambda api=api: api.ok('GET', '/metrics') for api in apis],
                                       'etcd_request_duration_seconds', 'operation')
    members = [lambda m=m: https_get(m, '/metrics')[1] for m in c.members]
    served = HistogramDelta(members, 'etcd_server_request_duration_seconds', 'type')
    stages = HistogramDelta(members, STAGES, 'stage')
    begin, cpu = time.monotonic(), cpu_of(c)
    load(apis, pods)
    took, cpu = time.monotonic() - begin, cpu_of(c) - cpu
    print(f'  {name}: {pods} pods up, half down, up and down in {took:.0f} s; members used {cpu:.1f} s of CPU')
    by_operation = apiserver_latency.delta()
    print_latencies('seen by apiservers', by_operation)
    print_latencies('served by members', served.delta())
    print_latencies('member latency by stage', {k: v for k, v in stages.delta().items() if k != 'all'})
    return [quantile_ms(by_operation['all'], q) for q in (0.5, 0.99)]


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--pods', type=int, default=500)
    ap.add_argument('--pairs', type=int, default=1)
    ap.add_argument('--only', choices=['etcd', 'cairn'])
    args = ap.parse_args()
    build = (ROOT / args.build).resolve()
    binaries = {'etcd': lambda: reference.programs(build, '3.7')['etcd'], 'cairn': lambda: None}
    got = collections.defaultdict(list)
    for _ in range(args.pairs):
        for name in [args.only] if args.only else binaries:
            t = Test(build, 'scale')
            try:
                got[name].append(measure(t, name, binaries[name](), args.pods))
            finally:
                t.close(False)
    for name, runs in got.items():
        p50, p99 = (statistics.median(column) for column in zip(*runs))
        print(f'{name}: p50 {p50:.1f} ms, p99 {p99:.1f} ms, median of {len(runs)} runs')


if __name__ == '__main__':
    try:
        main()
    except (Skip, reference.Missing) as e:
        sys.exit(f'cannot run here: {e}')
