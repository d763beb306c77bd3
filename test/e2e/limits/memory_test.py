"""Tests that memory is returned to the system after a burst, and that large consumers are rejected above
--memory-limit.
"""
import h2raw as h2
from api import WATCH, create_watch, pb
from cairn_test import until
from grpc_client import Client

KEYS, VALUE = 300, 100_000
OWN_WATCHES = 1024  # LIMIT_WATCHES_GUARANTEED


def test_a_burst_of_large_lists(t):
    """100 concurrent lists of 30 MB each, half of which are not read."""
    s = t.server(args=['--page-cache', str(1 << 20)]).start()  # a larger cache would legitimately stay allocated
    Client(s.client_port).fill(b'large/', KEYS, bytes(VALUE), batch=1)
    before = s.memory_mib()
    readers = [h2.Peer(s.client_port, window=h2.WINDOW_MAX) for _ in range(100)]
    peak = 0
    for p in readers:
        p.call(pb.RangeRequest(key=b'large/', range_end=b'large0'))
    for i, p in enumerate(readers):
        got = 0
        while i % 2 == 0 and got < KEYS * VALUE:
            got += len(p.s.recv(1 << 20))
        peak = max(peak, s.memory_mib())
        if i % 20 == 0:
            s.ctl('put', 'mine', str(i))
    for p in readers:
        p.close()
    assert peak < before + 128  # the limit of unread responses
    until('memory is released', lambda: s.memory_mib() < before + 24)


def test_client_that_never_reads(t):
    """Responses do not accumulate, because the member stops reading further requests."""
    s = t.server().start()
    Client(s.client_port).put(b'a', bytes(60_000))
    before = s.memory_mib()
    p = h2.Peer(s.client_port, receive_buffer=4096, window=h2.WINDOW_MAX)
    p.s.settimeout(2)
    try:
        for _ in range(20_000):
            p.call(pb.RangeRequest(key=b'a'))
    except TimeoutError:
        pass  # backpressure: the member stopped reading
    print(f'  {before:.0f} MiB, then {s.memory_mib():.0f}')
    assert s.memory_mib() < before + 100
    s.ctl('put', 'mine', '1')
    p.close()


def watch(p, sid, count):
    one = h2.message(create_watch(b'a'))
    for _ in range(count):
        p.wait_window(sid, len(one))
        p.send(h2.frame(h2.DATA, 0, sid, one))


def test_above_the_limit(t):
    """The limit is below the member's baseline usage, so caches are dropped and each client gets only its guaranteed
    minimum.
    """
    s = t.server(args=['--memory-limit', str(1 << 20)]).start()
    until('short', lambda: 'memory usage exceeds the limit' in s.log())
    greedy, other = (h2.Peer(s.client_port) for _ in range(2))
    sid = greedy.open(path=WATCH)
    watch(greedy, sid, OWN_WATCHES + 100)
    until('refused', lambda: 'client exceeded its fair share' in s.log() and '"watches"' in s.log())
    sid = other.open(path=WATCH)
    watch(other, sid, 1)
    f = other.until(lambda kind, flags, st, payload: st == sid and kind == h2.DATA)
    assert b'too many requests' not in f[3], f
    s.ctl('put', 'a', 'b')
    assert s.json('get', 'a')['count'] == 1
