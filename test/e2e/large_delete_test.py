"""Tests deleting very many keys at once. The member applies the deletion in steps, but no client sees a partial
result.
"""
import threading
import time

from abuse import MANY, RANGE, TXN, put
from cairn_test import until
from h2client import field
from swarm import AbuseRun, cluster_of
from watch_stream import WatchStream, fields

KEYS = 40_000  # takes 20 apply steps
DELETE = '/etcdserverpb.KV/DeleteRange'
COUNT = MANY + field(7, 1) + field(9, 1)  # serializable, count_only


def counts_until(endpoint, done):
    """Polls one member until `done` is set. Returns the set of (revision, count) pairs seen."""
    p, seen = endpoint.peer(), set()
    while not done.is_set():
        f = dict(fields(p.request(RANGE, COUNT)))
        seen.add((dict(fields(f[1]))[3], f.get(4, 0)))
    p.close()
    return seen


def readers(endpoints, done, seen):
    return [threading.Thread(target=lambda w=w: seen.append(counts_until(w, done)), daemon=True) for w in endpoints]


def test_large_delete_is_atomic(t):
    """Checks readers on all members, a watcher of the deleted keys and a watcher of another key. The leader must not
    change.
    """
    c = cluster_of(t, 3, 'plain', keys=KEYS)
    until('all members have all keys', lambda: len({s['header']['revision'] for s in c.status().values()}) == 1)
    watch = WatchStream(c.endpoints[1].port)
    watch.create(key=b'many/', end=b'many0')
    other = WatchStream(c.endpoints[1].port)
    other.create(key=b'other')
    assert watch.read().created and other.read().created
    done, seen = threading.Event(), []
    with AbuseRun(c, [], 1):
        threads = readers(c.endpoints, done, seen)
        for r in threads:
            r.start()
        p = c.endpoints[0].peer()
        deletes = field(2, field(3, MANY)) + field(2, field(2, put(b'other', b'told')))  # and a put, in one revision
        answer = dict(fields(p.request(TXN, deletes)))
        rev = dict(fields(answer[1]))[3]
        assert dict(fields(p.request(DELETE, MANY))).get(2, 0) == 0
        until('all members have applied the delete', lambda: min(s['header']['revision'] for s in c.status().values()) >= rev)
        time.sleep(0.2)
        done.set()
        for r in threads:
            r.join()
    for member_counts in seen:
        assert {n for _, n in member_counts} <= {0, KEYS}, sorted(member_counts)
        assert all((n == 0) == (at >= rev) for at, n in member_counts), (rev, sorted(member_counts))
    response = watch.read()
    assert len(response.events) == KEYS and {e['kv']['mod'] for e in response.events} == {rev}
    assert other.read().events[0]['kv']['mod'] == rev
    c.assert_equal()
