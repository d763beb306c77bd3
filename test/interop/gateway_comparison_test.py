# SPDX-License-Identifier: Apache-2.0
"""Compares the JSON gateway and all other HTTP endpoints with etcd 3.5, 3.6 and 3.7.

Each request goes to both servers, and status, headers and body are compared. Both start on copies of one data
directory, so IDs, terms and revisions are equal. Random lease IDs, times, sizes, tokens and ports are masked. The
printed totals count requests.
"""
import base64
import hashlib
import json
import re

import pytest

from gateway_cases import ENDPOINT_REQUESTS, REQUESTS, STREAMS
from http_raw import Request, normal, request
from server_pair import Tally, start_pair

# All other headers are compared, in sorted order.
IGNORED_HEADERS = {'date', 'content-length'}
MASKED_KEYS = {'dbSize', 'dbSizeInUse', 'raftAppliedIndex', 'raftIndex', 'hash', 'token'}


def masked(value, server):
    """Returns the JSON value with the parts masked that differ between servers."""
    if isinstance(value, dict):
        return {k: '*' if k in MASKED_KEYS else masked(v, server) for k, v in value.items()}
    if isinstance(value, list):
        return [masked(v, server) for v in value]
    if isinstance(value, str):
        value = re.sub(r'^[0-9]{17,20}$', lambda m: 'LEASE' if m.group(0) in server.leases else
                       m.group(0), value)
        value = re.sub(r'\b3\.([567])\.\d+\b', r'3.\1.PATCH', value)
        value = re.sub(r'127\.0\.0\.1:\d+', 'ADDRESS', value)
        return normal(value)
    return value


def normalize_deadline_error(line):
    """etcd reports an expired deadline with one of two messages, depending on a race between goroutines."""
    return line.replace('stream terminated by RST_STREAM with error code: CANCEL',
                        'context deadline exceeded')


def masked_body(a, server):
    text = normalize_deadline_error(a.body.decode('utf-8', 'replace'))
    try:
        return json.dumps(masked(json.loads(text), server), sort_keys=False)
    except ValueError:
        text = text.replace(str(server.client_port), 'PORT')
        return re.sub(r'\b3\.([567])\.\d+\b', r'3.\1.PATCH', normal(text))


def comparable_response(a, server):
    """Returns the compared parts of a response. The presence of Content-Length is compared, but not its value."""
    headers = sorted((k.title(), v.replace(str(server.client_port), 'PORT'))
                     for k, v in a.headers if k.lower() not in IGNORED_HEADERS)
    form = 'counted' if a.header('Content-Length') or a.method == 'HEAD' else 'chunked'
    return a.status, headers, form, masked_body(a, server)


def fill_in(text, server):
    return re.sub(r'\{(\w+)\}', lambda m: getattr(server, m.group(1), m.group(0)), text)


def compare_request(count, pair, row):
    name, method, path, body, headers = row
    got = []
    for s in pair:
        a = request(s.client_port, method, path, fill_in(body, s).encode('latin1') if body else b'',
                    [(k, fill_in(v, s)) for k, v in headers])
        try:
            response_json = json.loads(a.body)
            if path.endswith('lease/grant') and 'ID' in response_json:
                s.leases.add(response_json['ID'])
                s.lease = response_json['ID']
            if 'token' in response_json:
                s.token = response_json['token']
            if path.endswith('/lock/lock') and 'key' in response_json:
                s.key = response_json['key']
        except ValueError:
            pass
        got.append(comparable_response(a, s))
    count.add(f'{name}: {method} {path} {body[:120]!r} {headers}', *got)


def requests(t, version):
    pair = start_pair(t, version)
    count = Tally(f'requests, {version}')
    for row in REQUESTS:
        compare_request(count, pair, row)
    count.done()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_requests(t, version):
    requests(t, version)


def read_lines(r, s, until):
    """Reads the given number of lines or events. Events are compared regardless of how they are batched."""
    kind, n = until
    out, events = [], []
    for line in r.lines():
        value = masked(json.loads(normalize_deadline_error(line.decode())), s)
        found = value.get('result', {}).get('events', [])
        if kind == 'events' and found:
            events += found
        else:
            out.append(json.dumps(value))
        if len(events if kind == 'events' else out) == n:
            break
    return (sorted(out) if kind == 'sorted' else out), events


def comparable_stream(s, path, body, headers, until):
    """Returns the status, headers and lines of a streaming response, read up to `until` or the end of the stream."""
    r = Request(s.client_port, 'POST', path, body.encode('latin1'), headers)
    try:
        head = r.head()
        if head.header('Content-Length') is not None:
            return comparable_response(r.read_response(), s)
        lines = read_lines(r, s, until)
    finally:
        r.close()
    fields = sorted((k.title(), v) for k, v in head.headers if k.lower() not in IGNORED_HEADERS)
    return head.status, fields, lines


def streams(t, version):
    pair = start_pair(t, version)
    count = Tally(f'streams, {version}')
    for name, prepare, path, body, headers, until in STREAMS:
        for row in prepare:
            compare_request(count, pair, ('prepare', 'POST', *row, ()))
        count.add(f'{name}: {path} {body!r} {headers}',
                  *[comparable_stream(s, path, body, headers, until) for s in pair])
    snapshots = []
    for s in pair:
        r = Request(s.client_port, 'POST', '/v3/maintenance/snapshot', b'{}')
        results = [json.loads(line)['result'] for line in r.lines()]
        blobs = [base64.b64decode(x['blob']) for x in results]
        joined = b''.join(blobs)
        r.close()
        snapshots.append((sorted(results[0]), sorted(results[-1]), len(blobs[-1]),
                          hashlib.sha256(joined[:-32]).digest() == joined[-32:]))
    count.add('snapshot', *snapshots)
    count.done()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_streams(t, version):
    streams(t, version)


def check_http_endpoints(t, version):
    pair = start_pair(t, version)
    count = Tally(f'endpoints, {version}')
    for row in ENDPOINT_REQUESTS:
        compare_request(count, pair, row)
    keys = []
    for s in pair:
        response_json = request(s.client_port, 'GET', '/debug/vars').json
        keys.append((sorted(response_json), sorted(response_json['raft.status']), response_json['file_descriptor_limit'],
                     response_json['raft.status']['raftState'], [x.lstrip('-') for x in response_json['cmdline']
                                                          if x.startswith('--listen')]))
    count.add('/debug/vars', *keys)
    count.done()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_http_endpoints(t, version):
    check_http_endpoints(t, version)


def test_http_flags_match_etcd(t):
    """Covers --cors, --host-whitelist, --enable-grpc-gateway and --enable-pprof."""
    count = Tally('flags, 3.7')
    pair = start_pair(t.part('a'), '3.7', '--cors', 'http://a.example:80,https://b.example:443',
                 '--host-whitelist', '127.0.0.1,good.example', '--enable-pprof')
    for host in ('127.0.0.1:1', 'good.example', 'good.example:99', 'bad.example', '[::1]:5', '[::1]',
                 'a:b:c', ''):
        for origin in ('http://a.example:80', 'https://b.example:443', 'http://c.example', None):
            for method, path in (('GET', '/version'), ('POST', '/v3/kv/range'), ('OPTIONS', '/x')):
                headers = [('Host', host)] + ([('Origin', origin)] if origin else [])
                compare_request(count, pair, ('flags', method, path, '', headers))
    pprof = [request(s.client_port, 'GET', '/debug/pprof/cmdline').body.split(b'\0')[3:4]
             for s in pair]
    count.add('/debug/pprof/cmdline', *pprof)
    compare_request(count, pair, ('pprof', 'GET', '/debug/pprof/nothing', '', ()))
    pair = start_pair(t.part('b'), '3.7', '--enable-grpc-gateway=false')
    for method, path in (('POST', '/v3/kv/range'), ('POST', '/v3'), ('GET', '/v3/'), ('GET', '/version'),
                         ('OPTIONS', '/v3/kv/range')):
        compare_request(count, pair, ('no gateway', method, path, '', ()))
    count.done()


def mask_labels(line):
    line = re.sub(r'server_go_version="[^"]*"', 'server_go_version="X"', line)
    return re.sub(r'[0-9a-f]{14,16}|\b3\.\d+\.\d+\b', 'X', line)


# Metric families that Cairn omits. See src/common/metrics/README.md.
MISSING = {'etcd_debugging_store_reads_total', 'etcd_debugging_store_writes_total'}
# The series of these families are not compared: etcd also times the entries that it replays at startup.
PARTIAL = {'etcd_server_request_duration_seconds', 'etcd_server_apply_duration_seconds'}


def services(lines):
    return {m.group(1) for m in (re.search(r'grpc_service="([^"]*)"', x) for x in lines) if m}


def families(text):
    """Parses a /metrics response into {family: [type, help, series without values]}."""
    out, name = {}, None
    for line in text.split('\n'):
        if line.startswith('# HELP '):
            name, help_text = line[7:].split(' ', 1)
            out[name] = ['', help_text, set()]
        elif line.startswith('# TYPE '):
            out[name][0] = line.split(' ')[3]
        elif line and name:
            out[name][2].add(mask_labels(line.rsplit(' ', 1)[0]))
    return out


def metrics(t, version):
    pair = start_pair(t, version)
    for row in REQUESTS[:12]:
        compare_request(Tally(''), pair, row)
    ours, theirs = [families(request(s.client_port, 'GET', '/metrics').text) for s in pair]
    count = Tally(f'metrics, {version}')
    for name in ('cairn_loop_stalls_total', 'cairn_loop_busy_stalls_total'):
        ours.pop(name, None)  # exported only after a loop stall, which a busy machine can cause
    for name in sorted(set(theirs) | set(ours)):
        if name.startswith('go_') or name in MISSING:
            count.skipped += not name.startswith('go_')
            continue
        a, b = ours.get(name), theirs.get(name)
        if a and b and name.startswith('grpc_server_'):
            common = services(a[2]) & services(b[2])
            # Cairn serves RangeStream at every compatibility version.
            a[2], b[2] = [{x for x in f[2] if services([x]) & common and
                           '"RangeStream"' not in x} for f in (a, b)]
        if a and b and name in PARTIAL:
            a[2] = b[2] = set()
        count.add(name, a and [a[0], a[1], sorted(a[2])], b and [b[0], b[1], sorted(b[2])])
    count.done()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_metrics(t, version):
    metrics(t, version)
