"""Tests that memory is returned to the system after a burst, and that large consumers are rejected above
--memory-limit.
"""
import h2raw as h2
from cairn_test import until
from h2client import field

WATCH = '/etcdserverpb.Watch/Watch'
KEYS, VALUE = 300, 100_000
OWN_WATCHES = 1024  # LIMIT_WATCHES_GUARANTEED


def test_a_burst_of_large_lists(t):
    """100 concurrent lists of 30 MB each, half of which are not read."""
    s = t.server(args=['--page-cache', str(1 << 20)]).start()  # a larger cache would legitimately stay allocated
    writer = h2.Peer(('127.0.0.1', s.client_port))
    for i in range(KEYS):
        writer.request('/etcdserverpb.KV/Put', field(1, b'large/%d' % i) + field(2, bytes(VALUE)))
    before = s.memory_mib()
    readers = [h2.Peer(('127.0.0.1', s.client_port)) for _ in range(100)]
    peak = 0
    for p in readers:
        p.send(h2.settings((4, 2**31 - 1)) + h2.frame(h2.WINDOW, 0, 0, (2**31 - 1 - 65535).to_bytes(4, 'big')))
        p.call(field(1, b'large/') + field(2, b'large0'))
    for i, p in enumerate(readers):
        got = 0
        while i % 2 == 0 and got < KEYS * VALUE:
            got += len(p.s.recv(1 << 20))
        peak = max(peak, s.memory_mib())
        if i % 20 == 0:
            s.ctl('put', 'mine', str(i))
    for p in [writer, *readers]:
        p.close()
    assert peak < before + 128  # the limit of unread responses
    until('memory is released', lambda: s.memory_mib() < before + 24)


def test_client_that_never_reads(t):
    """Responses do not accumulate, because the member stops reading further requests."""
    s = t.server().start()
    h2.Peer(('127.0.0.1', s.client_port)).request('/etcdserverpb.KV/Put', field(1, b'a') + field(2, bytes(60_000)))
    before = s.memory_mib()
    p = h2.Peer(('127.0.0.1', s.client_port), receive_buffer=4096)
    p.send(h2.settings((4, 2**31 - 1)) + h2.frame(h2.WINDOW, 0, 0, (2**31 - 1 - 65535).to_bytes(4, 'big')))
    p.s.settimeout(2)
    try:
        for _ in range(20_000):
            p.call(field(1, b'a'))
    except TimeoutError:
        pass  # backpressure: the member stopped reading
    print(f'  {before:.0f} MiB, then {s.memory_mib():.0f}')
    assert s.memory_mib() < before + 100
    s.ctl('put', 'mine', '1')
    p.close()


def watch(p, sid, count):
    one = h2.message(field(1, field(1, b'a')))
    for _ in range(count):
        p.wait_window(sid, len(one))
        p.send(h2.frame(h2.DATA, 0, sid, one))


def test_above_the_limit(t):
    """The limit is below the member's baseline usage, so caches are dropped and each client gets only its guaranteed
    minimum.
    """
    s = t.server(args=['--memory-limit', str(1 << 20)]).start()
    until('short', lambda: 'memory usage exceeds the limit' in s.log())
    greedy, other = (h2.Peer(('127.0.0.1', s.client_port)) for _ in range(2))
    sid = greedy.open(path=WATCH)
    watch(greedy, sid, OWN_WATCHES + 100)
    until('refused', lambda: 'client exceeded its fair share' in s.log() and '"watches"' in s.log())
    sid = other.open(path=WATCH)
    watch(other, sid, 1)
    f = other.until(lambda kind, flags, st, payload: st == sid and kind == h2.DATA)
    assert b'too many requests' not in f[3], f
    s.ctl('put', 'a', 'b')
    assert s.json('get', 'a')['count'] == 1
