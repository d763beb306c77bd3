# SPDX-License-Identifier: Apache-2.0
"""Tests that no KV request stops a member or takes it above --memory-limit, with more data than memory and cold caches."""
import itertools
import signal

import pytest

import h2raw
from api import KV, LEASE, compare, op_delete, op_put, op_range, op_txn, tree, txn
from cairn_test import until
from cluster import Cluster
from grpc_client import Client, Status
from watch_stream import WatchStream

LIMIT_MIB = 128
VALUE_BYTES = 100_000
SORTED_BYTES_MAX = 1 << 30  # at about this size, a write loses its response (RESPONSE_WORK_MAX in mvcc/txn.c)
ALL, FIRST_12_MB = (b'k/', b'k0'), (b'k/', b'k/000120')
DELETE_ALL = op_delete(*ALL).request_delete_range
BY_VALUE = {'sort_order': 'DESCEND', 'sort_target': 'VALUE'}
RESPONSE_REJECTED, WRITE_REJECTED, APPLIED = 'the response needs more memory', 'the changes need more memory', 'was applied'
STREAMED = 'streamed'


def nested(ops):
    """Returns `ops` in nested Txns, to stay below --max-txn-ops."""
    while len(ops) > 30:
        ops = [op_txn(txn(success=ops[i:i + 30])) for i in range(0, len(ops), 30)]
    return ops


def cases(revision, keys):
    """Returns (description, method, request, part of the error text or None or STREAMED, revisions added)."""
    every_value = txn([compare(*ALL, target='VALUE')])
    long_sort = APPLIED if keys * VALUE_BYTES > SORTED_BYTES_MAX else None
    creates, deletes = [op_put(b'n/%d' % i, b'') for i in range(11_000)], tree(op_delete(b'n/', b'n0'), 30, 30)
    return [
        ('value compare in the log', 'Txn', txn(success=[op_txn(every_value)]), None, 0),
        ('value compare in a read', 'Txn', every_value, None, 0),
        ('one range', 'Txn', txn(success=[op_put(b'a', b''), op_range(*FIRST_12_MB)]), None, 1),
        ('128 ranges', 'Txn', txn(success=[op_range(*FIRST_12_MB)] * 128), STREAMED, 0),
        ('128 old ranges', 'Txn', txn(success=[op_range(*FIRST_12_MB, revision=revision)] * 128), STREAMED, 0),
        ('ranges and a put', 'Txn', txn(success=[op_range(*FIRST_12_MB)] * 127 + [op_put(b'a', b'')]), STREAMED, 1),
        ('sort by value and a put', 'Txn', txn(success=[op_range(*ALL, **BY_VALUE), op_put(b'a', b'')]), APPLIED, 1),
        ('sort by value', 'Range', op_range(*ALL, **BY_VALUE).request_range, RESPONSE_REJECTED, 0),
        ('largest value', 'Txn', txn(success=[op_put(b'a', b''), op_range(*ALL, limit=1, **BY_VALUE)]), long_sort, 1),
        ('ignore_value', 'Txn', txn(success=nested([op_put(b'k/%06d' % i, b'', ignore_value=True) for i in range(1500)])), WRITE_REJECTED, 0),
        ('create and delete', 'Txn', txn(success=nested(creates) + deletes), 'duplicate key', 0),
        ('from-key delete and put', 'Txn', txn(success=[op_delete(b'z', b'\0'), op_put(b'z', b'')]), 'duplicate key', 0),
        ('create', 'Txn', txn(success=nested(creates)), None, 1),
        ('repeated deletes', 'Txn', txn(success=deletes), None, 1),
        ('delete with prev_kv', 'DeleteRange', op_delete(*ALL, prev_kv=True).request_delete_range, STREAMED, 1),
    ]


def revision_of(member):
    """Returns the revision of a linearizable read, so the member has applied all earlier writes."""
    return until('a read succeeds', lambda: (r := Client(member.client_port).outcome(KV + 'Range', key=b'none'))[0] == 0 and r[1].header.revision)


def check(description, cluster, revision):
    assert [revision_of(m) for m in cluster.members] == [revision] * len(cluster.members), description
    peaks = [m.peak_memory_mib() for m in cluster.members]
    print(f'{description}: peak RSS {peaks} MiB')
    assert max(peaks) < LIMIT_MIB, description


def start(t, size, *args):
    # The election timeout determines the server's request timeout.
    c = Cluster(t, size, args=['--memory-limit', str(LIMIT_MIB << 20), '--election-timeout', '15000', *args])
    for m in c.members:
        m.env = t.cold_reads()
    return c.start()


def watch(port, key, end, **options):
    stream = WatchStream(port, window=1 << 30)
    stream.create(key, end, **options)
    assert stream.read().created
    return stream


def receive(port, path, request, size):
    """Reads `size` bytes of the response, and then disconnects."""
    peer = h2raw.Peer(port, window=h2raw.WINDOW_MAX)
    peer.call(request, path=path)
    while size > 0:
        data = peer.s.recv(1 << 20)
        assert data
        size -= len(data)
    peer.close()


def burst(member, method, request, count):
    """Sends the calls so that the member finds them all at once. Yields their outcomes."""
    caller = Client(member.client_port)
    caller.call(KV + 'Range', key=b'none')
    member.process.send_signal(signal.SIGSTOP)
    calls = [caller.start(KV + method, request) for _ in range(count)]
    member.process.send_signal(signal.SIGCONT)
    while calls:
        yield calls.pop().outcome()


def write_long_keys(caller, count):
    for first in range(0, count, 2000):
        caller.call(KV + 'Txn', txn(success=nested([op_put(b'k/%s%06d' % (b'p' * 400, first + i), b'') for i in range(2000)])))


def check_restart(cluster, revision):
    for m in cluster.members:
        m.kill()
    check('restart after kill -9', cluster.start(), revision)
    cluster.assert_equal()


@pytest.mark.parametrize('size, keys', [(1, 1500), pytest.param(3, 12_000, marks=pytest.mark.nightly)])
def test_requests_stay_below_the_memory_limit(t, size, keys):
    c = start(t, size)
    port = c.members[0].client_port
    caller = Client(port)
    caller.fill(b'k/', keys, bytes(VALUE_BYTES), batch=10)
    revision = 1 + keys // 10
    check('load', c, revision)
    few, every = watch(port, *FIRST_12_MB, prev_kv=True), watch(port, *ALL, prev_kv=True)
    for description, method, request, error, added in cases(revision, keys):
        if error == STREAMED:
            receive(port, KV + method, request, (LIMIT_MIB + 10) << 20)
        else:
            code, result = caller.outcome(KV + method, request)
            assert (code == 0) if error is None else (code != 0 and error in result), (description, code, str(result)[:200])
        revision += added
        check(description, c, revision)
    assert [len(e.prev_kv.value) for e in few.read().events] == [VALUE_BYTES] * 120
    canceled = every.read()
    assert canceled.canceled and canceled.compact_revision == revision + 1 and 'previous values' in canceled.cancel_reason
    check('watches with prev_kv', c, revision)
    check_restart(c, revision)


def test_a_branch_that_is_not_taken_costs_nothing(t):
    member = t.server().start()
    Client(member.client_port).fill(b'k/', 100, bytes(VALUE_BYTES), batch=10)
    for success in [], [op_put(b'a', b'')]:
        for code, r in burst(member, 'Txn', txn([compare(b'k/000000')], success, [op_range(*ALL)]), 50):
            assert code == 0 and r.succeeded, r


def test_bursts_of_large_responses_are_answered_below_the_limit(t):
    c = start(t, 1)
    member, caller, value = c.members[0], Client(c.members[0].client_port), bytes(range(250)) * 4000
    caller.fill(b'k/', 9, value, batch=1)
    c.members[0].stop()
    c.start()  # the values are no longer in the write buffer
    for request, count, keys in [(txn(success=[op_range(*ALL, revision=10)]), 30, 9),
                                 (txn(success=[op_range(*ALL, **BY_VALUE)]), 30, 9),
                                 (txn([compare(b'none')], [op_put(b'k/000000', b'')], [op_range(b'k/000000')]), 512, 1)]:
        for code, r in burst(member, 'Txn', request, count):
            assert code == 0, r
            assert [kv.value == value for kv in r.responses[0].response_range.kvs] == [True] * keys
        check(f'{count} Txns', c, 10)


def test_reads_wait_for_the_memory_of_unsent_responses(t):
    """Results without values are built in memory, 8 MB for each of these."""
    c = start(t, 1)
    member = c.members[0]
    write_long_keys(Client(member.client_port), 20_000)
    request = txn(success=[op_range(*ALL, keys_only=True)])
    for code, r in burst(member, 'Txn', request, 30):
        assert code == 0 and len(r.responses[0].response_range.kvs) == 20_000, r
    check('reads', c, 11)
    # A nested Txn goes through the log, where nothing can wait.
    outcomes = {r if code else 'ok' for code, r in burst(member, 'Txn', txn(success=[op_txn(request)]), 85)}
    assert 'ok' in outcomes and outcomes <= {'ok', 'etcdserver: too many requests'}
    check('reads in the log', c, 11)


KEYS_ONLY = op_range(*ALL, keys_only=True).request_range


@pytest.mark.parametrize('method, message, key_sizes, connections, calls', [
    pytest.param('Range', KEYS_ONLY, [200] * 1500, 1, 3000, id='keys_only'),
    pytest.param('Range', KEYS_ONLY, [100_000] * 8, 1, 1000, id='long_keys'),
    pytest.param('RangeStream', KEYS_ONLY, [100_000] * 8, 1, 1000, id='chunks'),
    pytest.param('Range', op_range(*ALL).request_range, [100] * 1024 + [1_000_000], 1, 300, id='long_cursor'),
    pytest.param('Txn', txn([compare(b'none')], [op_put(b'a', b'')], [op_range(*ALL)]), [50] * 200, 8, 3000, id='small_writes'),
])
def test_stalled_calls_stay_below_the_limit(t, method, message, key_sizes, connections, calls):
    c = start(t, 1)
    port = c.members[0].client_port
    Client(port).call(KV + 'Txn', txn(success=nested([op_put(b'k/%06d' % i + bytes(n), b'') for i, n in enumerate(key_sizes)])))
    peers = [h2raw.Peer(port, window=100) for _ in range(connections)]
    for peer in peers:
        for _ in range(calls):
            peer.call(message, path=KV + method)
        peer.wait(peer.call(op_range(b'none').request_range))
    Client(port).put(b'a', b'')
    check('stalled calls', c, 3)


def test_an_unread_response_survives_a_compaction(t):
    member = t.server().start()
    caller, value = Client(member.client_port), bytes(range(250)) * 4000
    caller.put(b'a', value)
    late = h2raw.Peer(member.client_port)
    stream = late.call(op_put(b'a', b'new', prev_kv=True).request_put, path=KV + 'Put')
    until('the put is applied', lambda: revision_of(member) == 3)
    compaction = caller.start(KV + 'Compact', revision=3, physical=True)
    assert compaction.is_waiting()
    assert value in late.response(stream)
    compaction.result()


@pytest.mark.nightly
@pytest.mark.parametrize('prefix', [b'k/', b'k/' + b'p' * 400], ids=['short', 'long'])
def test_the_largest_lease_can_end(t, prefix):
    c = start(t, 1)
    port = c.members[0].client_port
    caller, batch = Client(port), 2000
    caller.grant(1000, 7)
    for batches in itertools.count():
        puts = [op_put(b'%s%06d' % (prefix, batches * batch + i), b'', lease=7) for i in range(batch)]
        code, text = caller.outcome(KV + 'Txn', txn(success=nested(puts)))
        if code != 0 or batches * batch >= 1_000_000:
            break
    assert 'use another lease' in text
    assert 'use another lease' in caller.outcome(KV + 'Put', key=b'new', lease=7)[1]
    caller.put(prefix + b'000000', b'', lease=7)  # it is attached already
    check(f'{batches * batch} keys', c, batches + 2)
    streams = [watch(port, *ALL, prev_kv=prev) for prev in (False, True)]
    caller.call(LEASE + 'LeaseRevoke', ID=7)
    for response in (stream.read() for stream in streams):
        assert len(response.events) == batches * batch or 'previous values' in response.cancel_reason
    check('revoke', c, batches + 3)
    check_restart(c, batches + 3)


@pytest.mark.nightly
def test_long_keys_can_be_listed_but_not_deleted_at_once(t):
    """The index stores their common prefix once. Up to version 3.6, keys_only also returns their leases."""
    c = start(t, 1, '--compatibility-version=3.6')
    caller = Client(c.members[0].client_port)
    write_long_keys(caller, 100_000)
    assert len(c.ctl('get', 'k/', '--prefix', '--keys-only')[0].split()) == 100_000
    assert WRITE_REJECTED in caller.outcome(KV + 'DeleteRange', DELETE_ALL)[1]
    check('list', c, 51)


@pytest.mark.nightly
def test_stalled_watchers_do_not_each_get_a_copy_of_a_large_revision(t):
    c = start(t, 1)
    member = c.members[0]
    Client(member.client_port).fill(b'k/', 300, bytes(VALUE_BYTES), batch=10)
    revision = member.json('del', 'k/', '--prefix')['header']['revision']
    stalled = []
    for _ in range(8):
        stalled.append(WatchStream(member.client_port))
        stalled[-1].create(*ALL, start_revision=revision, prev_kv=True)
        assert stalled[-1].read().created
        small = watch(member.client_port, b'k/000000', b'', start_revision=revision)  # its turn comes after that watcher's
        assert len(small.read().events) == 1
    check('stalled watchers', c, revision)
    for stream in stalled[1:]:
        stream.close()
    assert len(watch(member.client_port, *ALL, start_revision=revision, prev_kv=True).read().events) == 300  # after the first one's eviction


@pytest.mark.nightly
def test_a_lagging_follower_rejects_a_large_delete(t):
    c = Cluster(t, args=['--memory-limit', str(LIMIT_MIB << 20)]).start()
    leader = c.leader()
    follower = next(m for m in c.members if m is not leader)
    caller, late = Client(leader.client_port), Client(follower.client_port)
    late.call(KV + 'Range', key=b'none')
    follower.process.send_signal(signal.SIGSTOP)
    write_long_keys(caller, 60_000)
    calls = [late.start(KV + 'DeleteRange', DELETE_ALL), late.start(KV + 'Txn', txn(success=[op_delete(*ALL)]))]
    follower.process.send_signal(signal.SIGCONT)
    for call in calls:
        with pytest.raises(Status, match=f'{WRITE_REJECTED}|timed out'):
            call.result()
    check('rejected', c, 31)
