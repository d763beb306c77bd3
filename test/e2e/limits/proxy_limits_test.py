# SPDX-License-Identifier: Apache-2.0
"""Tests that one client of `grpc-proxy` cannot use up its memory, its CPU or its streams to the members."""
import contextlib
import re
import shutil
from pathlib import Path

import pytest

import h2raw
from api import KV, LEASE, MAINTENANCE, WATCH, create_watch, op_put, op_range, pb, txn
from cairn_test import memory_mib, until
from grpc_client import Client
from proxy import Proxy

TOO_MANY = (8, 'etcdserver: too many requests')
INTERNAL = 13
TRICKLE_BYTES = 32 << 10  # a client that accepts nothing for 10 s is evicted, which a slow machine would reach
KEY = pb.RangeRequest(key=b'a')


def start(t, value_bytes=1):
    """Returns a member with the key "a", and its proxy."""
    s = t.server().start()
    s.ctl('put', 'a', input='v' * value_bytes)
    return s, Proxy(t, 'grpc-proxy', s.endpoint)


def outcomes(client, numbers):
    """Opens the windows of the calls and reads them to their end. Returns their statuses."""
    for n in numbers:
        client.grow(n, 1 << 30)
    return [client.wait(n).status for n in numbers]


@pytest.mark.nightly
@pytest.mark.parametrize('method', ['Range', 'RangeStream'])
def test_unread_reads(t, method):
    _, p = start(t, 1 << 20)
    silent, other, numbers = h2raw.Peer(p.port, window=0), Client(p.port), []
    for _ in range(400):
        numbers.append(silent.call(KEY, KV + method))
        assert len(other.call(KV + 'Range', KEY).kvs[0].value) == 1 << 20  # also keeps the member's queue short
        if len(numbers) % 20 == 0:
            silent.grow(numbers[0], TRICKLE_BYTES)
    assert memory_mib(p.process) < 200
    assert set(outcomes(silent, numbers)) == {(0, ''), TOO_MANY}
    assert outcomes(silent, [silent.call(KEY, KV + method)]) == [(0, '')]


def test_burst_of_reads(t):
    """The member interleaves its responses, so the proxy must charge them before they are complete."""
    _, p = start(t, 1 << 20)
    client = h2raw.Peer(p.port, window=0)
    assert set(outcomes(client, [client.call(KEY, KV + 'Range') for _ in range(1000)])) == {(0, ''), TOO_MANY}
    peak_kib = re.search(r'VmHWM:\s*(\d+)', Path(f'/proc/{p.process.pid}/status').read_text())[1]
    assert int(peak_kib) < 250 << 10


def test_paused_streams_are_charged(t):
    """Each unread snapshot queues 256 KiB for the client, and up to 1 MiB more in its upstream call.

    The snapshot fits into these buffers, so the member finishes each one. Otherwise the member's own limit for the
    proxy's connection might be reached first. The client's queues alone stay below the proxy's limit of 64 MiB.
    """
    s, p = start(t, 400 << 10)
    silent = h2raw.Peer(p.port, window=0)
    for count in range(1, 100):
        silent.call(b'', MAINTENANCE + 'Snapshot')
        until('the snapshot is sent or rejected', lambda: s.log().count('successfully sent database snapshot') == count or 'unread responses' in p.log())
        if 'unread responses' in p.log():
            break
    assert 'bytes of unread responses' in p.log() and 'unread responses' not in s.log()
    p.ctl('put', 'a', 'b')


def test_unread_writes(t):
    """A write that is rejected as retryable was not applied, and every other one was."""
    s, p = start(t, 1 << 20)
    silent, other, numbers = h2raw.Peer(p.port, window=0), Client(p.port), []
    for _ in range(20):
        numbers += [silent.call(txn(success=[op_put(b'n', b'x'), op_range(b'a')]), KV + 'Txn') for _ in range(20)]
        other.put(b'other', b'')
        silent.grow(numbers[0], TRICKLE_BYTES)
    assert memory_mib(p.process) < 300
    statuses = outcomes(silent, numbers)
    applied = [code for code, text in statuses if text != TOO_MANY[1]]  # the member rejects with another code
    assert len(applied) < len(statuses) and set(applied) <= {0, INTERNAL}
    assert s.json('get', 'n')['kvs'][0]['version'] == len(applied)


def open_streams(port, count, path=LEASE + 'LeaseKeepAlive', body=pb.LeaseKeepAliveRequest(ID=5), headers=lambda i: ()):
    """Opens streams on a new connection, and waits until each has a response or the connection is evicted."""
    client = h2raw.Peer(port, window=1 << 30)
    with contextlib.suppress(ConnectionError):
        for at in range(0, count, 500):
            for sid in [client.call(body, path, 0, headers(i)) for i in range(at, at + 500)]:
                client.wait_for_data(sid)
    return client


@pytest.mark.nightly
@pytest.mark.parametrize('kind', ['keep-alive', 'watch'])
def test_one_client_cannot_take_all_upstream_streams(t, kind):
    """A member accepts 32,768 streams per connection. Watches with different tokens cannot share one."""
    s, p = start(t)
    args = () if kind == 'keep-alive' else (WATCH, create_watch(b'a'))
    clients = [open_streams(p.port, 17_000, *args, headers=lambda i: [('token', f'{k}.{i}')]) for k in range(2)]
    p.ctl('put', 'a', 'b')
    assert 'forwarded calls' in p.log() and 'open streams' not in s.log()
    for c in clients:
        c.close()


def test_anonymous_watches_are_not_forwarded_calls(t):
    _, p = start(t)
    client = open_streams(p.port, 13_000, WATCH, create_watch(b'a'), lambda i: [('hasleader', 'true')])
    assert len(client.streams) == 13_000 and all(s.messages and s.status is None for s in client.streams.values())


@pytest.mark.nightly
def test_opening_streams_costs_linear_work(t):
    """Counts instructions, which do not depend on the machine's load."""
    if shutil.which('valgrind') is None or b'__asan_init' in t.bin('cairn').read_bytes():
        pytest.skip('needs valgrind and a build without ASan')
    s = t.server().start()
    wrapper = t.dir / 'counted'
    wrapper.write_text(f'#!/bin/sh\nexec valgrind --tool=cachegrind --cache-sim=no {t.bin("cairn")} "$@"\n')
    wrapper.chmod(0o755)

    def instructions(streams):
        p = Proxy(t, 'grpc-proxy', s.endpoint, binary=wrapper)
        open_streams(p.port, streams).close()
        p.stop()
        return int(re.search(r'I +refs: +([\d,]+)', p.log())[1].replace(',', ''))

    idle, few, many = (instructions(n) for n in (0, 1000, 8000))
    assert many - idle < 12 * (few - idle)
