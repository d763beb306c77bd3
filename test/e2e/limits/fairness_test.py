"""Tests fairness between expensive and cheap requests. The cheap client is served, the leader does not change, and
the expensive clients get correct responses.

FAIR_KEYS and FAIR_READERS set the list size and the number of readers. 100000 and 200 once overloaded the server.
"""
import gzip
import os
import threading

import pytest

import h2raw as h2
from abuse import ALL_EXIST, HASH, LARGEST_VALUE, MANY, PUT, RANGE, SNAPSHOT, TXN, bombs, fill, put, send_many
from api import WATCH, create_watch, op_range, pb, txn
from cairn_test import HANG_S, until
from cluster import Cluster
from endpoint import Endpoint
from grpc_client import Client

KEYS, READERS = int(os.environ.get('FAIR_KEYS', 20_000)), int(os.environ.get('FAIR_READERS', 100))
MEMORY, WATCHES_CONN = 256 << 20, 1 << 14  # the watch limit per connection at this --memory-limit
QUOTA_WARNING = 'client exceeded its fair share'


class Greedy:
    """Repeats one request on its own connection and keeps the last response."""

    def __init__(self, member, path, body):
        self.peer = h2.Peer(member.client_port)
        self.peer.s.settimeout(HANG_S * 5)  # 128 sorts are slow on a busy machine
        self.path, self.body, self.answer, self.count, self.is_stopped = path, body, None, 0, False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        while not self.is_stopped:
            self.answer = self.peer.request(self.path, self.body)
            self.count += 1

    def end(self):
        self.is_stopped = True
        self.thread.join()
        self.peer.close()
        assert self.count > 0
        return self.answer


def assert_small_requests_succeed(c):
    for i in range(20):
        c.ctl('put', 'mine', str(i))
        assert c.ctl('get', 'mine', '--print-value-only')[0].strip() == str(i)


def filled(t):
    """Starts three members with KEYS keys. Returns (cluster, leader, term)."""
    c = Cluster(t, 3).start()
    fill(Endpoint(c.leader().client_port), KEYS)
    return c, c.leader(), term_of(c)


def term_of(c):
    return max(s['raftTerm'] for s in c.status().values())


def assert_leader_unchanged(c, leader, term):
    assert term_of(c) == term and c.leader() is leader


@pytest.mark.nightly
def test_lists_and_transactions(t):
    """Sends sorted lists, counts at old revisions, and transactions with many ranges and compares to the leader."""
    c, leader, term = filled(t)
    rev = c.json('get', 'mine')['header']['revision']
    c.ctl('put', 'many/x', 'none')
    historical = op_range(*MANY, revision=rev, count_only=True)
    greedy = [Greedy(leader, *call) for call in [(RANGE, LARGEST_VALUE.request_range)] * 2 + [
        (RANGE, historical.request_range), (TXN, txn([ALL_EXIST] * 127, [historical])), (TXN, txn(success=[LARGEST_VALUE] * 128))]]
    assert_small_requests_succeed(c)
    answers = [g.end() for g in greedy]
    assert b'none' in answers[0] and b'none' in answers[1]
    for r in pb.RangeResponse.FromString(answers[2]), pb.TxnResponse.FromString(answers[3]).responses[0].response_range:
        assert r.count == KEYS and not r.kvs
    assert answers[4].count(b'none') == 128
    assert_leader_unchanged(c, leader, term)


def test_many_readers_of_a_large_list(t):
    """Many clients list all keys from the leader at once, and each gets the complete response."""
    c, leader, term = filled(t)
    many = op_range(*MANY).request_range
    size = len(h2.Peer(leader.client_port).request(RANGE, many))
    readers = [h2.Peer(leader.client_port, window=h2.WINDOW_MAX) for _ in range(READERS)]
    got = [0] * READERS

    def read(i):
        while got[i] < size and (more := readers[i].s.recv(1 << 20)):
            got[i] += len(more)

    for p in readers:
        p.call(many)
    threads = [threading.Thread(target=read, args=(i,)) for i in range(READERS)]
    for thread in threads:
        thread.start()
    assert_small_requests_succeed(c)
    for thread in threads:
        thread.join()
    assert min(got) >= size
    assert_leader_unchanged(c, leader, term)


def test_gzip_bombs(t):
    """Ten connections send hundreds of 2 KB requests that expand to 2 MB. Small requests are still served,
    compressed or not.
    """
    c = Cluster(t, 3).start()
    leader, term = c.leader(), term_of(c)
    head = h2.request(PUT, ('grpc-encoding', 'gzip'))
    peers = [h2.Peer(leader.client_port).drain() for _ in range(10)]
    for p in peers:
        assert bombs(p, 200)
    small = h2.Peer(leader.client_port)
    small.send(h2.frame(h2.HEADERS, h2.END_HEADERS, 1, head) +
               h2.frame(h2.DATA, h2.END_STREAM, 1, h2.message(gzip.compress(put(b'small', b'packed')), compressed=1)))
    assert_small_requests_succeed(c)
    small.answer(1)
    assert c.ctl('get', 'small', '--print-value-only')[0].strip() == 'packed'
    assert_leader_unchanged(c, leader, term)
    for p in [*peers, small]:
        p.close()


def test_watch_flood(t):
    """One stream exceeds the watch limit of its connection. Other clients can still watch, also while all those
    watches end at once.
    """
    s = t.server(args=['--memory-limit', str(MEMORY)]).start()
    p = h2.Peer(s.client_port, window=h2.WINDOW_MAX)
    sid = p.open(path=WATCH)
    one = h2.message(create_watch(b'a'))
    part = one * (16_000 // len(one))
    sent = 0
    while sent < WATCHES_CONN + 10_000:
        p.wait_window(sid, len(part))
        assert p.send(h2.frame(h2.DATA, 0, sid, part))
        sent += len(part) // len(one)
    p.drain()
    until('refused', lambda: QUOTA_WARNING in s.log() and '"watches"' in s.log())
    w = h2.Peer(s.client_port)
    other = w.open(path=WATCH)
    w.send(h2.frame(h2.DATA, 0, other, one))
    f = w.until(lambda kind, flags, st, payload: st == other and kind == h2.DATA)
    assert b'too many requests' not in f[3], f
    p.close()
    s.ctl('put', 'a', 'here')
    w.until(lambda kind, flags, st, payload: st == other and kind == h2.DATA and b'here' in payload)
    w.close()


def test_watches_of_large_keys(t):
    """Watches are limited by size: a few keys of 1 MB count as much as thousands of small ones."""
    s = t.server(args=['--memory-limit', str(MEMORY)]).start()
    before = s.memory_mib()
    p = h2.Peer(s.client_port)
    sid = p.open(path=WATCH)
    for i in range(60):
        p.push(sid, h2.message(create_watch(b'%02d' % i + bytes(1_000_000))))
    until('refused', lambda: QUOTA_WARNING in s.log() and '"watches"' in s.log())
    assert s.memory_mib() - before < 40
    s.ctl('put', 'a', 'b')
    p.close()


@pytest.mark.nightly
def test_watchers_that_never_read(t):
    """300 watchers do not read their 30 MB of events. Each uses little memory, and a reading watcher gets all
    events.
    """
    s = t.server().start()
    silent = [h2.Peer(s.client_port, receive_buffer=4096, window=h2.WINDOW_MAX) for _ in range(300)]
    reader = h2.Peer(s.client_port, window=h2.WINDOW_MAX)
    for p in [*silent, reader]:
        p.call(create_watch(b'a', b'b'), WATCH, flags=0)
    before = s.memory_mib()
    Client(s.client_port).fill(b'a', 300, bytes(100_000), batch=1)
    got = 0
    while got < 300 * 100_000:
        kind, flags, st, payload = reader.read()
        got += len(payload) if kind == h2.DATA else 0
    print(f'  {before:.0f} MiB, then {s.memory_mib():.0f}')
    assert s.memory_mib() - before < 250
    for p in [*silent, reader]:
        p.close()


@pytest.mark.nightly
def test_hash_flood(t):
    """Each HashKV scans all keys, and the flood exceeds the limit of in-flight requests."""
    c, leader, term = filled(t)
    peers = [h2.Peer(leader.client_port).drain() for _ in range(3)]
    for p in peers:
        assert send_many(p, 30_000, HASH)
    assert_small_requests_succeed(c)
    assert_leader_unchanged(c, leader, term)
    for p in peers:
        p.close()


def test_unread_snapshots(t):
    """Each snapshot stream buffers part of the database. Their number per client is limited, and other clients are
    still served.
    """
    s = t.server().start()
    p = h2.Peer(s.client_port)
    for i in range(40):
        p.request(PUT, put(b'a%d' % i, os.urandom(100_000)))
    before = s.memory_mib()
    p.drain()
    send_many(p, 600, SNAPSHOT)
    until('refused', lambda: QUOTA_WARNING in s.log())
    s.ctl('snapshot', 'save', str(t.dir / 'whole.db'))
    print(f'  {before:.0f} MiB, then {s.memory_mib():.0f}')
    assert s.memory_mib() - before < 200
    p.close()
