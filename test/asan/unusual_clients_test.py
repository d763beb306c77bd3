# SPDX-License-Identifier: Apache-2.0
"""Runs legal but unusual clients against a member and both proxies, built with ASan and UBSan.

Each response must equal, byte for byte, what an ordinary client gets from the member or what was written. A sanitizer
report in any process fails the test. test/e2e/limits/lagging_reader_test.py measures memory with the same clients.

usage: make asan-server-programs && pytest test/asan --build build-fuzz-O0
"""
import contextlib

import pytest

from api import KV, op_put, txn
from unusual_clients import (
    KEEP_ALIVE,
    PUT,
    RANGE,
    ROUTES,
    WATCH,
    Grpc,
    JsonHttp1,
    LaggingPipeline,
    LaggingWatch,
    deployment,
    keep_alive_request,
    protocols,
    put_request,
    range_request,
    value_of,
    watch_request,
)
from unusual_transport import TLS12, TLS13, Quirks

LARGE, SMALL = 100_000, 300
# name: (quirks, the size of the largest value). Clients that transfer single bytes get small values.
CLIENTS = {
    'tls12-fragment-512': (Quirks(tls=TLS12, max_fragment=512), LARGE),
    'tls13-fragment-512': (Quirks(tls=TLS13, max_fragment=512), LARGE),
    'tls13-fragment-1024': (Quirks(tls=TLS13, max_fragment=1024), LARGE),
    'tls12-fragment-2048': (Quirks(tls=TLS12, max_fragment=2048), LARGE),
    'tls13-fragment-4096': (Quirks(tls=TLS13, max_fragment=4096), LARGE),
    'key-updates': (Quirks(tls=TLS13, key_update_bytes=5000, window=30_000, receive_buffer=16384), LARGE),
    'one-byte-records': (Quirks(tls=TLS13, record_bytes=1), SMALL),
    'one-byte-writes': (Quirks(write_bytes=1), SMALL),
    'one-byte-writes-tls12': (Quirks(tls=TLS12, write_bytes=1), SMALL),
    'one-byte-window': (Quirks(tls=TLS13, window=1), SMALL),
    'small-window': (Quirks(window=1021, receive_buffer=4096), LARGE),
    'half-closed-streams': (Quirks(half_close=True), LARGE),
    'combined': (Quirks(tls=TLS13, max_fragment=512, key_update_bytes=3000, record_bytes=333, write_bytes=1021,
                        receive_buffer=16384, window=4099, half_close=True), LARGE),
}
# The gateway forwards TCP and cannot see quirks inside TLS, so one TLS client is enough for it.
CASES = [(name, route) for name, (quirks, _) in CLIENTS.items() for route in ROUTES
         if route != 'gateway' or not quirks.tls or name == 'combined']
TRANSPORTS = {'plaintext': Quirks(), 'tls12': Quirks(tls=TLS12),
              'tls13-fragment-512': Quirks(tls=TLS13, max_fragment=512)}
ALL_DATA = (b'data/', b'data0')
LEASES = range(1, 6)


@pytest.fixture(autouse=True)
def sanitizer_options(monkeypatch):
    monkeypatch.setenv('ASAN_OPTIONS', 'halt_on_error=1')
    monkeypatch.setenv('UBSAN_OPTIONS', 'print_summary=0')  # the build stops at every finding except NULL + 0


def fill(d, largest):
    """Writes values of many sizes in one revision, so that a watch gets them in one response. Returns the revision."""
    values = [value_of(i, largest // divisor) for i, divisor in enumerate([1, 300, 1, 7, 100, 2, 30, 1])]
    response = d.direct.call(KV + 'Txn', txn(success=[op_put(b'data/%d' % i, v) for i, v in enumerate(values)]))
    assert stored_values(d, *ALL_DATA) == values
    return response.header.revision


def grant_leases(d):
    for lease in LEASES:
        d.direct.grant(3600 + lease, lease)


def stored_values(d, key, end=b''):
    return [kv.value for kv in d.direct.call(RANGE.grpc, key=key, range_end=end).kvs]


def call(client, method, requests, count):
    """Returns the first `count` responses. Every call but a watch must then end."""
    client.start(method, requests)
    responses = [client.read() for _ in range(count)]
    if method != WATCH:
        client.finish()
    return responses


def ordinary_call(t, d, protocol, *args):
    """Makes the call in plaintext, without a proxy and without quirks."""
    return call((Grpc if protocol is Grpc else JsonHttp1)(t, d.member.client_port, Quirks()), *args)


def assert_same(got, expected):
    """Reports the first difference. pytest's own comparison takes minutes for large values."""
    assert len(got) == len(expected)
    for i, (a, b) in enumerate(zip(got, expected)):
        if a != b:
            at = next((at for at, (x, y) in enumerate(zip(a, b)) if x != y), min(len(a), len(b)))
            pytest.fail(f'message {i} has {len(a)} bytes, expected {len(b)}. At offset {at} it has {a[at:at + 40]}, '
                        f'expected {b[at:at + 40]}')


def test_the_server_has_sanitizers(t):
    program = t.bin('cairn').read_bytes()
    assert b'__asan_init' in program and b'__ubsan_handle' in program, f'{t.build} is not an ASan and UBSan build'


@pytest.mark.parametrize('name, route', CASES)
def test_responses_are_exact(t, name, route):
    quirks, largest = CLIENTS[name]
    with deployment(t, route, quirks) as d:
        grant_leases(d)
        for protocol in protocols(route, quirks):
            print(protocol.__name__)
            client, value = protocol(t, d.port, quirks), value_of(protocol.__name__, 3 * largest)
            call(client, PUT, [put_request(b'written', value)], 1)
            assert_same(stored_values(d, b'written'), [value])
            revision = fill(d, largest)
            for args in [(RANGE, [range_request(b'written')], 1), (RANGE, [range_request(*ALL_DATA)], 1),
                         (KEEP_ALIVE, [keep_alive_request(lease) for lease in LEASES], len(LEASES)),
                         (WATCH, [watch_request(*ALL_DATA, revision)], 2)]:
                assert_same(call(client, *args), ordinary_call(t, d, protocol, *args))
            # The watch is still open, and is half-closed if the client has that quirk.
            d.direct.put(b'data/0', value[:largest // 2])
            assert_same([v for _, v in client.events(client.read())], [value[:largest // 2]])
        if JsonHttp1 in protocols(route, quirks):
            check_pipelining(t, d, quirks)


def check_pipelining(t, d, quirks):
    requests = [range_request(b'data/%d' % i) for i in range(8)]
    client = JsonHttp1(t, d.port, quirks)
    for request in requests:
        client.start(RANGE, [request])
    assert_same([client.read() for _ in requests], [ordinary_call(t, d, JsonHttp1, RANGE, [r], 1)[0] for r in requests])


@pytest.mark.parametrize('route', ROUTES)
@pytest.mark.parametrize('name', TRANSPORTS)
def test_half_closed_sockets(t, name, route):
    """As in etcd, the server may treat the end of its input as a disconnect. It must not send a wrong response, and it
    must close the connection.
    """
    quirks = TRANSPORTS[name]
    with deployment(t, route, quirks) as d:
        revision = fill(d, LARGE)
        for protocol in protocols(route, quirks):
            for method, requests, count in [(RANGE, [range_request(*ALL_DATA)], 1),
                                            (WATCH, [watch_request(*ALL_DATA, revision)], 2)]:
                client, got = protocol(t, d.port, quirks), []
                client.start(method, requests)
                client.transport.half_close()
                with until_closed():
                    for _ in range(count):
                        got.append(client.read())
                with until_closed():
                    is_closed = client.transport.fileno() < 0  # by the WebSocket library, at the end of the input
                    assert is_closed or any(not client.transport.recv(1 << 16) for _ in range(100))
                assert_same(got, ordinary_call(t, d, protocol, method, requests, count)[:len(got)])


@contextlib.contextmanager
def until_closed():
    """Ends the block without a failure if the server closes the connection."""
    try:
        yield
    except ConnectionResetError:
        pass
    except AssertionError as e:
        if not str(e).startswith('the connection was closed'):
            raise


@pytest.mark.parametrize('route', ROUTES)
def test_lagging_readers(t, route):
    """The server's queues are appended to and compacted while they are partly sent."""
    quirks = Quirks(tls=TLS13, max_fragment=4096, key_update_bytes=100_000, receive_buffer=65536, window=30_000)
    with deployment(t, route, quirks) as d:
        for protocol in protocols(route, quirks):
            for kind in [LaggingWatch] + [LaggingPipeline] * (protocol is JsonHttp1):
                reader = kind(d, protocol(t, d.port, quirks), protocol.LAG_BYTES)
                reader.transfer(protocol.LAG_BYTES + 3_000_000)
                reader.read_until(0)
