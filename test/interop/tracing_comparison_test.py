# SPDX-License-Identifier: Apache-2.0
"""Compares the spans of Cairn and etcd, as received by a collector built on the official OTLP libraries (tracing/).

The client is etcd's Go client with otelgrpc, which is how kube-apiserver propagates its trace context.
"""
import json
import subprocess

import pytest

import reference
from cairn_test import free_port, until
from server_pair import etcd_programs, two_servers

STAGES = ['queue', 'wal', 'replication', 'apply']
# docs/reference/differences.md lists these.
ONLY_CAIRN = {*STAGES, 'read_index'}
ONLY_ETCD = {'server.address', 'server.port'}
# Ports differ between the runs. etcd 3.6 omits the peer if the call fails before its response headers.
PEER = {'net.sock.peer.addr', 'net.sock.peer.port'}


def flags(version, address):
    prefix = '--experimental-' if version == '3.5' else '--'
    return [f'{prefix}enable-distributed-tracing', f'{prefix}distributed-tracing-address={address}',
            f'{prefix}distributed-tracing-service-name=store', f'{prefix}distributed-tracing-instance-id=m1']


def tree(spans, parent):
    """Returns the comparable fields of the children of the span `parent`, with their own children."""
    return [{**{k: s[k] for k in ('name', 'kind', 'status', 'message', 'state', 'flags', 'resource') if k in s},
             'attributes': {k: v for k, v in s['attributes'].items() if k not in ONLY_ETCD | PEER},
             'children': tree(spans, s['id'])}
            for s in spans if s['parent'] == parent and s['name'] not in ONLY_CAIRN]


def show(spans, parent, depth=1):
    for s in spans:
        if s['parent'] == parent:
            print(f'{"  " * depth}{s["name"]} {(s["end"] - s["start"]) // 1000} us {s["attributes"] or ""}')
            show(spans, s['id'], depth + 1)


@pytest.mark.parametrize('version', ['3.5', '3.6', pytest.param('3.7', marks=pytest.mark.nightly)])
def test_spans_match_etcd(t, version):
    program = str(reference.build_go_client(t.build, reference.HERE / 'tracing', 'tracing'))
    address, output = f'127.0.0.1:{free_port()}', t.dir / 'spans.json'
    with output.open('w') as f:
        t.processes.append(subprocess.Popen([program, 'collect', address], stdout=f))

    def received():
        return [json.loads(line) for line in output.read_text().split('\n')[:-1]]

    results, offset = [], 0
    servers = two_servers(t, etcd_programs(t, version)['etcd'], t.bin('cairn'), *flags(version, address))
    for name, server in zip(('Cairn', 'etcd'), servers):
        calls = {c['scenario']: c for c in map(json.loads, t.run([program, 'call', server.endpoint])[0].splitlines())}
        assert [s for s, c in calls.items() if c['failed']] == ['client error', 'server error']
        until(f'the last span of {name}', lambda: any(s['trace'] == calls['members']['trace'] for s in received()[offset:]))
        server.stop()
        spans, offset = received()[offset:], len(received())
        if version != '3.7':  # the OpenTelemetry libraries of older versions omit some or all flags
            spans = [{k: v for k, v in s.items() if k != 'flags'} for s in spans]
        assert 'secret' not in json.dumps(spans)
        # At the default rate of 0, only the traces that the client sampled are exported.
        assert {s['trace'] for s in spans} == {c['trace'] for s, c in calls.items() if s != 'not sampled'}
        results.append({s: tree(spans, c['client_span']) for s, c in calls.items() if s != 'not sampled'})
        print(f'\n{name} at {version}: {len(spans)} spans in {len(results[-1])} traces; an update:')
        show(spans, calls['update']['client_span'])
        if name == 'Cairn':
            assert [s['name'] for s in spans if s['trace'] == calls['update']['trace']][-4:] == STAGES

    cairn, etcd = results
    for scenario, expected in etcd.items():
        assert len(expected) == 1, f'{scenario}: etcd did not continue the trace'
        assert cairn[scenario] == expected, scenario
