"""Tests deleting very many keys at once. The member applies the deletion in steps, but no client sees a partial
result.
"""
import threading
import time

from abuse import MANY
from api import KV, op_delete, op_put, txn
from cairn_test import until
from grpc_client import Client
from swarm import AbuseRun, cluster_of
from watch_stream import WatchStream

KEYS = 40_000  # takes 20 apply steps


def counts_until(endpoint, done):
    """Polls one member until `done` is set. Returns the set of (revision, count) pairs seen."""
    p, seen = Client(endpoint.port), set()
    while not done.is_set():
        r = p.call(KV + 'Range', key=MANY[0], range_end=MANY[1], serializable=True, count_only=True)
        seen.add((r.header.revision, r.count))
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
        p = Client(c.endpoints[0].port)
        rev = p.call(KV + 'Txn', txn(success=[op_delete(*MANY), op_put(b'other', b'told')])).header.revision
        assert p.call(KV + 'DeleteRange', key=MANY[0], range_end=MANY[1]).deleted == 0
        until('all members have applied the delete', lambda: min(s['header']['revision'] for s in c.status().values()) >= rev)
        time.sleep(0.2)
        done.set()
        for r in threads:
            r.join()
    for member_counts in seen:
        assert {n for _, n in member_counts} <= {0, KEYS}, sorted(member_counts)
        assert all((n == 0) == (at >= rev) for at, n in member_counts), (rev, sorted(member_counts))
    response = watch.read()
    assert len(response.events) == KEYS and {e.kv.mod_revision for e in response.events} == {rev}
    assert other.read().events[0].kv.mod_revision == rev
    c.assert_equal()
