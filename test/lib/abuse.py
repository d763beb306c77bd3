"""Abusive clients for fairness and overload tests. Each runs in its own process until it is killed.

A kind of client is a function of (endpoint, rng). It loads the member for a while or until it is disconnected, and
returns its connections. They are then closed and the function runs again. The tests, `make swarm` and `make bench`
run these clients alongside a well-behaved one (well_behaved_client.py).
"""
import gzip
import multiprocessing
import os
import random
import signal
import sys
import threading
import time

import h2raw as h2
from api import KV, MAINTENANCE, WATCH, compare, create_watch, encode, op_put, op_range, pb, txn

PUT, RANGE, TXN = KV + 'Put', KV + 'Range', KV + 'Txn'
SNAPSHOT, HASH = MAINTENANCE + 'Snapshot', MAINTENANCE + 'HashKV'
MANY = b'many/', b'many0'
LARGEST_VALUE = op_range(*MANY, limit=1, sort_order='DESCEND', sort_target='VALUE')
ALL_EXIST = compare(*MANY, 'MOD', 'NOT_EQUAL', mod_revision=0)
RETRY_S = 0.05


def put(key, value):
    """Returns an encoded PutRequest."""
    return encode(pb.PutRequest(key=key, value=value))


def fill(endpoint, count):
    """Writes `count` keys under many/ whose values are not sorted."""
    p = endpoint.peer()
    for at in range(0, count, 125):
        p.request(TXN, txn(success=[op_put(b'many/%07d' % i, b'%07d' % (i * 7919 % count) * 10) for i in range(at, min(at + 125, count))]))
    p.close()


# ---- actions on one connection ----

def open_streams(p, count, path=RANGE):
    """Sends only the headers of `count` requests. Returns False if the member closed the connection."""
    head = h2.request(path, *p.headers)
    for at in range(0, count, 1000):
        ids = [p.next_id + 2 * i for i in range(min(1000, count - at))]
        p.next_id += 2 * len(ids)
        if not p.send(b''.join(h2.frame(h2.HEADERS, h2.END_HEADERS, sid, head) for sid in ids)):
            return False
    return True


def send_many(p, count, path, body=b''):
    """Sends `count` complete requests without waiting for responses. Returns False if the member closed the
    connection.
    """
    head, data = h2.request(path, *p.headers), h2.message(body)
    for at in range(0, count, 1000):
        ids = [p.next_id + 2 * i for i in range(min(1000, count - at))]
        p.next_id += 2 * len(ids)
        if not p.send(b''.join(h2.frame(h2.HEADERS, h2.END_HEADERS, sid, head) +
                               h2.frame(h2.DATA, h2.END_STREAM, sid, data) for sid in ids)):
            return False
    return True


def half_put(p, length=1_500_000):
    """Sends one flow control window of a put that announces `length` bytes."""
    sid, p.next_id = p.next_id, p.next_id + 2
    return p.send(h2.frame(h2.HEADERS, h2.END_HEADERS, sid, h2.request(PUT, *p.headers)) +
                  h2.frame(h2.DATA, 0, sid, h2.message(bytes(16_000), length=length)) +
                  b''.join(h2.frame(h2.DATA, 0, sid, bytes(n)) for n in (16_000, 16_000, 16_000, 1_530)))


def bombs(p, count, size=2_000_000):
    """Sends `count` gzip puts of a few KB that each expand to `size` bytes."""
    head = h2.request(PUT, ('grpc-encoding', 'gzip'), *p.headers)
    bomb = h2.message(gzip.compress(put(b'bomb', bytes(size))), compressed=1)
    out = b''
    for _ in range(count):
        sid, p.next_id = p.next_id, p.next_id + 2
        out += h2.frame(h2.HEADERS, h2.END_HEADERS, sid, head) + h2.frame(h2.DATA, h2.END_STREAM, sid, bomb)
    return p.send(out)


def hold(peers, secs):
    """Stays idle for `secs` seconds or until one of the connections is closed."""
    end = time.monotonic() + secs
    while time.monotonic() < end and all(p.is_open() for p in peers):
        time.sleep(RETRY_S)


def open_connections(endpoint, rng, max_count, **kw):
    """Opens between 1 and `max_count` connections."""
    return [endpoint.peer(**kw) for _ in range(rng.randint(1, max_count))]


# ---- kinds of client ----

def streams(endpoint, rng):
    """Opens very many streams and sends no message on them."""
    peers = [p.drain() for p in open_connections(endpoint, rng, 4)]
    for p in peers:
        open_streams(p, rng.choice((1000, 30_000, 95_000)))
    hold(peers, rng.uniform(1, 10))
    return peers


def silent_connections(endpoint, rng):
    """Opens hundreds of TCP connections and sends nothing."""
    conns = [endpoint.raw_socket() for _ in range(rng.randint(50, 400))]
    time.sleep(rng.uniform(0.5, 3))
    return conns


def half_puts(endpoint, rng):
    """Starts many large puts and never completes them."""
    peers = [p.drain() for p in open_connections(endpoint, rng, 5)]
    for _ in range(rng.randint(100, 1060)):
        for p in peers:
            half_put(p)
    hold(peers, rng.uniform(1, 10))
    return peers


def large_writes(endpoint, rng):
    """Sends large transactions at full speed without waiting for responses. Their compare fails, so the database
    does not grow.
    """
    body = encode(txn([compare(b'never', b'', 'MOD', 'NOT_EQUAL', mod_revision=0)], [op_put(b'never', bytes(1_500_000))]))
    peers = open_connections(endpoint, rng, 4)
    for _ in range(rng.randint(10, 100)):
        for p in peers:
            p.send_request(TXN, body)
    return peers


def small_frames(endpoint, rng):
    """Floods a connection that has very many streams with frames that affect all of them."""
    p = endpoint.peer().drain()
    open_streams(p, rng.choice((1000, 30_000)))
    one = rng.choice((h2.frame(h2.SETTINGS, h2.ACK, 0), h2.frame(h2.GOAWAY, 0, 0, bytes(8)),
                       h2.settings(*[(4, 65_535 + i % 2) for i in range(32)])))
    end = time.monotonic() + rng.uniform(0.5, 3)
    while time.monotonic() < end and p.send(one * (65_536 // len(one))):
        pass
    return [p]


def incomplete_messages(endpoint, rng):
    """Sends very many messages without their last byte, then completes them one by one."""
    p, count = endpoint.peer().drain(), rng.choice((1000, 30_000))
    head = h2.request(PUT, *p.headers)
    for at in range(1, 2 * count, 2000):
        p.send(b''.join(h2.frame(h2.HEADERS, h2.END_HEADERS, sid, head) +
                        h2.frame(h2.DATA, 0, sid, h2.message(b'\x0a', length=2)) for sid in range(at, at + 2000, 2)))
    for at in range(1, 2 * count, 2000):
        p.send(b''.join(h2.frame(h2.DATA, h2.END_STREAM, sid, b'\0') for sid in range(at, at + 2000, 2)))
    hold([p], rng.uniform(0.5, 3))
    return [p]


def trickle(endpoint, rng):
    """Sends requests one byte at a time, with pauses."""
    p = endpoint.peer().drain()
    ids = [p.open(path=PUT) for _ in range(rng.randint(1, 300))]
    p.send(b''.join(h2.frame(h2.DATA, 0, sid, h2.message(b'\x0a', length=1000)) for sid in ids))
    while p.is_open() and rng.random() > 0.05:
        p.send(b''.join(h2.frame(h2.DATA, 0, sid, b'a') for sid in ids))
        time.sleep(rng.uniform(0.1, 1))
    return [p]


def watches(endpoint, rng):
    """Creates thousands of watches on one stream, on one key or overlapping ranges, and writes a key that matches
    all.
    """
    p = endpoint.peer(window=h2.WINDOW_MAX).drain()
    sid = p.open(path=WATCH)
    for i in range(rng.randint(20, 200)):
        ends = [b'~%05d' % (i * 200 + n) for n in range(200)] if rng.random() < 0.5 else [b''] * 200
        p.send(b''.join(h2.data(sid, create_watch(b'a', end)) for end in ends))
    other = endpoint.peer()
    for i in range(rng.randint(1, 200)):
        other.request(PUT, put(b'a', b'%d' % i))
    return [p, other]


def unread_watches(endpoint, rng):
    """Opens watches that are never read and generates many events for them."""
    peers = [endpoint.peer(window=h2.WINDOW_MAX, receive_buffer=4096) for _ in range(rng.randint(20, 100))]
    for p in peers:
        p.call(create_watch(b'loud', b'loue'), WATCH, flags=0)
    writer = endpoint.peer()
    for i in range(rng.randint(10, 100)):
        writer.request(PUT, put(b'loud%d' % (i % 10), bytes(100_000)))
    return [*peers, writer]


def unread_gets(endpoint, rng):
    """Sends gets and never accepts the responses: either the window stays closed or the socket is not read."""
    is_wide = rng.random() < 0.5
    p = endpoint.peer(window=h2.WINDOW_MAX if is_wide else None, receive_buffer=4096 if is_wide else 0)
    p.request(PUT, put(b'mid', bytes(60_000)))
    if not is_wide:
        p.drain()
    p.s.settimeout(2)
    try:
        for _ in range(rng.randint(1000, 20_000)):
            p.call(pb.RangeRequest(key=b'mid'))
    except TimeoutError:
        pass  # the member stopped reading
    hold([p], rng.uniform(0.5, 5))
    return [p]


def lists(endpoint, rng):
    """Lists all keys on several connections at once."""
    peers = open_connections(endpoint, rng, 8, window=h2.WINDOW_MAX)
    for _ in range(rng.randint(1, 5)):
        sids = [p.call(op_range(*MANY).request_range) for p in peers]
        for p, sid in zip(peers, sids):
            p.answer(sid)
    return peers


def metrics_scrapes(endpoint, rng):
    """Pipelines up to thousands of requests for /metrics, the largest HTTP response."""
    if endpoint.context:  # the TLS context offers only HTTP/2
        p = endpoint.peer().drain()
        for _ in range(rng.choice((10, 5000))):
            p.open(headers=h2.block((':method', 'GET'), (':scheme', 'https'), (':path', '/metrics'), (':authority', 'x')),
                   flags=h2.END_HEADERS | h2.END_STREAM)
        return [p]
    c = endpoint.raw_socket()
    c.settimeout(2)
    threading.Thread(target=h2.discard_input, args=(c,), daemon=True).start()
    c.sendall(b'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n' * rng.choice((10, 5000)))
    time.sleep(rng.uniform(0.5, 3))
    return [c]


def snapshots(endpoint, rng):
    """Requests many snapshots and never opens the window for them."""
    peers = [p.drain() for p in open_connections(endpoint, rng, 4)]
    for p in peers:
        send_many(p, rng.randint(10, 1000), SNAPSHOT)
    hold(peers, rng.uniform(0.5, 5))
    return peers


def hashes(endpoint, rng):
    """Sends up to 30,000 HashKV requests per connection, more than may be in flight."""
    peers = [p.drain() for p in open_connections(endpoint, rng, 4)]
    for p in peers:
        send_many(p, rng.choice((100, 30_000)), HASH)
    hold(peers, rng.uniform(0.5, 5))
    return peers


def sorted_lists(endpoint, rng):
    """Repeatedly sorts all keys by value."""
    p = endpoint.peer()
    for _ in range(rng.randint(1, 20)):
        p.request(RANGE, LARGEST_VALUE.request_range)
    return [p]


def large_txns(endpoint, rng):
    """Sends transactions with 128 operations that each scan all keys."""
    p = endpoint.peer()
    for _ in range(rng.randint(1, 5)):
        p.request(TXN, txn(success=[LARGEST_VALUE] * 128) if rng.random() < 0.5 else txn([ALL_EXIST] * 127, [op_range(*MANY, count_only=True)]))
    return [p]


def gzip_bombs(endpoint, rng):
    """Sends hundreds of highly compressed puts."""
    peers = [p.drain() for p in open_connections(endpoint, rng, 10)]
    for p in peers:
        bombs(p, rng.randint(10, 200))
    hold(peers, rng.uniform(0.5, 3))
    return peers


KINDS = {fn.__name__: fn for fn in (streams, silent_connections, half_puts, large_writes, small_frames, incomplete_messages, trickle, watches, unread_watches,
                                    unread_gets, lists, metrics_scrapes, snapshots, hashes, sorted_lists, large_txns, gzip_bombs)}


# ---- client processes ----

def run_client(kind, endpoint, seed):
    """Runs one kind of client repeatedly until the parent process exits."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.nice(19)  # like a client on another machine, it must not take CPU from the members
    rng, parent = random.Random(seed), os.getppid()
    sys.stdout = sys.stderr = open(os.devnull, 'w')
    while os.getppid() == parent:  # exit if the test was killed
        peers = []
        try:
            peers = KINDS[kind](endpoint, rng) or []
        except (OSError, AssertionError, TypeError):
            pass  # being rejected or disconnected is expected
        for p in peers:
            p.close()
        time.sleep(RETRY_S)


class Abuse:
    """Context manager that runs one process per (kind, endpoint, seed) in `clients`."""

    def __init__(self, clients):
        context = multiprocessing.get_context('fork')
        self.processes = [context.Process(target=run_client, args=c, daemon=True) for c in clients]

    def __enter__(self):
        for p in self.processes:
            p.start()
        return self

    def __exit__(self, *_):
        for p in self.processes:
            p.kill()
        for p in self.processes:
            p.join()
