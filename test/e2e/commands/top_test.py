# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl top` and its API: the counts match those of the load generator, a slow write's latency is broken
down by stage, and only root has access.
"""
import base64
import json
import subprocess
import urllib.request

from accounts import ALICE, ARGS, DENIED, EMPTY, ROOT, expect_error, populate
from cairn_test import HANG_S
from cluster import Cluster
from grpc_client import login

KEYS = 500


def get_top(s, **headers):
    r = urllib.request.Request(f'{s.url}/v3/cairn/top', b'{"sizes": 8}', {'Content-Type': 'application/json', **headers})
    with urllib.request.urlopen(r, timeout=HANG_S) as answer:
        return json.load(answer)


def counts(before, now, rows, name):
    """Returns {name: number of requests} between two samples."""
    old = {(r.get('id'), r.get('method')): int(r['requests']) for r in before.get(rows, [])}
    got = {name(r): int(r['requests']) - old.get((r.get('id'), r.get('method')), 0) for r in now[rows]}
    return {k: n for k, n in got.items() if n > 0}


def load_command(t, server, op, *extra):
    return [str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', server.endpoint, '--op', op, '--connections', '3',
            '--streams', '4', '--keys', str(KEYS), *extra]


def load(t, server, op, prefix, count):
    return json.loads(t.run(load_command(t, server, op, '--prefix', prefix, '--count', str(count)))[0])['ops']


def test_counts_agree_with_the_load(t):
    s = t.server().start()
    load(t, s, 'fill', '/registry/pods/', KEYS // 50)
    before = get_top(s)
    want = {}
    for op, prefix, count in (('put', '/registry/pods/', 3000), ('mixed', '/registry/pods/', 2000), ('get', '/registry/pods/', 1500),
                              ('put', '/registry/events/', 700), ('txn', 'job', 400)):
        want[prefix] = want.get(prefix, 0) + load(t, s, op, prefix, count)
    now = get_top(s)
    prefixes = counts(before, now, 'prefixes', lambda r: base64.b64decode(r.get('prefix', '')).decode())
    assert prefixes == want, (prefixes, want)
    methods = counts(before, now, 'methods', lambda r: r['method'])
    assert sum(n for m, n in methods.items() if m.startswith('KV/')) == sum(want.values()), (methods, want)
    assert methods['KV/Txn'] >= 400, methods
    clients = counts(before, now, 'clients', lambda r: r['client']['address'])
    assert clients == {'127.0.0.1': sum(want.values()) + 1}, clients  # the first sample is a request too
    sizes = {base64.b64decode(r.get('prefix', '')).decode(): int(r['keys']) for r in now['sizes']}
    assert sizes['/registry/pods/'] == KEYS and sizes['/registry/events/'] > 0, sizes
    # How the time is divided depends on the scheduler, so only the unit tests of `usage` judge the amounts.
    for rows in ('methods', 'clients'):
        assert sum(int(r.get('worked_ns', 0)) for r in now[rows]) > 0, (rows, now)


def test_command(t):
    c = Cluster(t).start()
    s = c.leader()
    running = subprocess.Popen(load_command(t, s, 'put', '--secs', '600'), stdout=subprocess.DEVNULL)
    try:
        got = json.loads(c.ctl('top', '--cluster', '--interval=500ms', '-w', 'json')[0])
        text = c.ctl('top', '--interval=200ms', '--sort=requests')[0]
    finally:
        running.kill()
        running.wait()
    assert len(got['members']) == 3, got
    assert 'KV/Put' in [m['method'] for m in got['methods'][:2]], got  # the other one may be the top request itself
    assert got['prefixes'][0]['prefix'] == 'key/' and got['clients'][0]['address'] == '127.0.0.1', got
    slow = got['slowest'][0]
    stages = sum(slow[f'{k}_ms'] for k in ('queue', 'log', 'peers', 'apply', 'answer'))
    assert abs(stages - slow['took_ms']) < 0.01 and slow['took_ms'] >= got['slowest'][-1]['took_ms'], slow
    assert 'KV/Put' in text and 'key/' in text and max(map(len, text.splitlines())) <= 100, text
    _, err, rc = t.run([str(t.bin('etcdctl')), 'top'], ok=False)
    assert rc != 0 and 'unknown command' in err, err


def test_latency_breakdown(t):
    """A slow fsync is attributed to the LOG stage."""
    s = t.server()
    s.env = {'GOFAIL_FAILPOINTS': 'walBeforeSync=sleep(60)'}
    s.start()
    s.ctl('put', '/a/slow/key', 'v')
    puts = [r for r in get_top(s)['slowest'] if r['method'] == 'KV/Put']
    assert [base64.b64decode(r['key']) for r in puts] == [b'/a/slow/key'], puts
    assert int(puts[0]['took_ns']) >= 60e6 and int(puts[0]['log_ns']) > int(puts[0]['took_ns']) / 2, puts


def test_requires_root(t):
    s = t.server(args=ARGS).start()
    populate(s.ctl)
    expect_error(s.ctl, EMPTY, 'top')
    expect_error(s.ctl, DENIED, 'top', *ALICE)
    s.ctl('put', 'a', 'b', *ALICE)
    got = json.loads(s.ctl('top', '--interval=100ms', '-w', 'json', *ROOT)[0])
    assert 'root' in [c['user'] for c in got['clients']], got
    users = [c['client'].get('user', '') for c in get_top(s, Authorization=login(s.client_port, 'root', 'rpw'))['clients']]
    assert {'', 'root', 'alice'} == set(users), users
