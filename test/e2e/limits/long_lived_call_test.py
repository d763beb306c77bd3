# SPDX-License-Identifier: Apache-2.0
"""Watches, locks, elections and large transfers outlive their token, but not their permission."""
import queue
import time

import pytest

import h2raw
from api import AUTH, ELECTION, KV, LEASE, LOCK, MAINTENANCE, WATCH, create_watch, pb
from cairn_test import until
from cluster import Cluster
from grpc_client import Client, Status, login, user
from nemesis import resume, stop

READ, READWRITE = 0, 2
UNAVAILABLE = 14
WAITING = [LOCK + 'Lock', ELECTION + 'Campaign']
REVOCATIONS = {
    'delete user': lambda root: root.call(AUTH + 'UserDelete', name='alice'),
    'delete role': lambda root: root.call(AUTH + 'RoleDelete', role='alice'),
    'revoke role': lambda root: root.call(AUTH + 'UserRevokeRole', name='alice', role='alice'),
    'revoke permission': lambda root: root.call(AUTH + 'RoleRevokePermission', role='alice', key=b'a', range_end=b'b'),
}


class Root:
    """Logs in for each call, because its tokens expire too."""

    def __init__(self, server):
        self.port = server.client_port

    def __getattr__(self, name):
        return getattr(user(self.port, 'root'), name)


def start(t, tokens='simple', ttl_s=600, is_enabled=True):
    spec = f'jwt,sign-method=HS256,priv-key={t.dir}/secret,ttl={ttl_s}s' if tokens == 'jwt' else tokens
    (t.dir / 'secret').write_text('secret')
    s = t.server(args=['--bcrypt-cost=4', f'--auth-token={spec}', f'--auth-token-ttl={ttl_s}']).start()
    admin = Client(s.client_port)
    admin.add_user('alice', (READWRITE, b'a', b'b'), (READ, b'c', b'd'))
    if is_enabled:
        admin.enable_auth()
    return s, Root(s) if is_enabled else admin


def watch(client, *keys, **options):
    """Returns a Call with one created watch per key, with the IDs 0, 1, ..."""
    requests = queue.SimpleQueue()
    call = client.start(WATCH, iter(requests.get, None))
    for key in keys:
        requests.put(create_watch(key, **options))
    assert all((r := call.next()).created and not r.canceled for _ in keys), r
    return call


def assert_stream_ends(call):
    with pytest.raises(Status) as ended:
        call.next()
    assert ended.value.code == UNAVAILABLE


def queue_length(root):
    return root.call(KV + 'Range', key=b'a/', range_end=b'a0').count


def wait_behind_root(s, root, method):
    """Returns root's lease, and alice's call that waits for it."""
    root.call(LOCK + 'Lock', name=b'a', lease=(lease := root.grant(600)))
    call = user(s.client_port, 'alice').start(method, name=b'a', lease=root.grant(600))
    until('the second key', lambda: queue_length(root) == 2)
    return lease, call


@pytest.mark.parametrize('tokens', ['simple', 'jwt'])
@pytest.mark.parametrize('revocation', REVOCATIONS)
def test_a_revocation_ends_waiting_calls(t, tokens, revocation):
    s, root = start(t, tokens)
    _, campaign = wait_behind_root(s, root, ELECTION + 'Campaign')
    alice = user(s.client_port, 'alice')
    watched, observed = watch(alice, b'a1'), alice.start(ELECTION + 'Observe', name=b'a')
    observed.next()
    root.call(AUTH + 'UserChangePassword', name='alice', password='new')
    root.put(b'a1', b'before')
    assert watched.next().events[0].kv.value == b'before' and campaign.is_waiting(0) and observed.is_waiting(0)
    REVOCATIONS[revocation](root)
    assert_stream_ends(watched)
    assert campaign.outcome()[0] != 0 and observed.outcome()[0] != 0
    until('the key is deleted', lambda: queue_length(root) == 1)
    s.wait_for_log('canceled a watch')


def test_watches_like_those_of_etcds_proxy_end_as_compacted(t):
    s, root = start(t)
    count = 5000  # more than one loop iteration checks
    call = watch(user(s.client_port, 'alice'), b'c1', *[b'a1'] * count, prev_kv=True, progress_notify=True)
    admin = user(s.client_port, 'root')
    admin.call(AUTH + 'RoleRevokePermission', role='alice', key=b'a', range_end=b'b')
    admin.put(b'a1', b'secret')
    admin.put(b'c1', b'public')
    responses = [call.next() for _ in range(count + 1)]
    assert sorted(r.watch_id for r in responses if r.canceled and r.compact_revision) == list(range(1, count + 1))
    assert [e.kv.value for r in responses for e in r.events] == [b'public']


def test_enabling_authentication_ends_anonymous_watches(t):
    s, admin = start(t, is_enabled=False)
    call = watch(admin, b'a1')
    admin.enable_auth()
    assert_stream_ends(call)


def test_a_lagging_member_checks_after_a_snapshot(t):
    c = Cluster(t, args=['--bcrypt-cost=4', '--snapshot-count=10', '--snapshot-catchup-entries=1']).start()
    leader = c.leader()
    admin, follower = Client(leader.client_port), next(m for m in c.members if m is not leader)
    admin.add_user('alice', (READ, b'a', b'b'))
    admin.enable_auth()
    call, root = watch(user(follower.client_port, 'alice'), b'a1'), user(leader.client_port, 'root')
    stop(follower)
    for _ in range(100):  # more than the stream and the sockets hold
        root.put(b'fill', b'x' * 1000000)
    REVOCATIONS['revoke role'](root)
    root.put(b'a1', b'secret')
    resume(follower)
    assert_stream_ends(call)


@pytest.mark.nightly
@pytest.mark.parametrize('tokens', ['simple', 'jwt'])
def test_expiry_of_the_token_ends_nothing(t, tokens):
    s, root = start(t, tokens, ttl_s=5)
    lease, first = wait_behind_root(s, root, WAITING[0])
    alice = user(s.client_port, 'alice')
    second_lease = root.grant(600)
    second, watched = alice.start(WAITING[1], name=b'a', lease=second_lease), watch(alice, b'a1')
    until('the third key', lambda: queue_length(root) == 3)
    time.sleep(7)  # polling would keep a simple token alive
    assert 'invalid auth token' in alice.outcome(KV + 'Range', key=b'a1')[1]
    root.call(AUTH + 'RoleAdd', name='unrelated')
    root.put(b'a1', b'v')
    assert watched.next().events
    root.call(LEASE + 'LeaseRevoke', ID=lease)
    root.call(LOCK + 'Unlock', key=first.result().key)
    assert second.result().leader.lease == second_lease


@pytest.mark.parametrize('method', WAITING)
def test_a_waiter_whose_lease_has_ended_does_not_win(t, method):
    s, root = start(t)
    lease, call = wait_behind_root(s, root, method)
    for other in [x.ID for x in root.call(LEASE + 'LeaseLeases').leases if x.ID != lease] + [lease]:
        root.call(LEASE + 'LeaseRevoke', ID=other)
    assert 'session is expired' in call.outcome()[1]


@pytest.mark.parametrize('method', WAITING)
def test_a_late_cancel_keeps_the_key_of_a_repeated_call(t, method):
    s, root = start(t, is_enabled=False)
    holder, lease = root.grant(600), root.grant(600)
    root.call(LOCK + 'Lock', name=b'a', lease=holder)
    first = root.start(method, name=b'a', lease=lease)
    until('the second key', lambda: queue_length(root) == 2)
    revision = root.put(b'x', b'').header.revision
    second = root.start(method, name=b'a', lease=lease)
    until('the repeated call writes', lambda: root.call(KV + 'Range', key=b'x').header.revision > revision)
    first.cancel()
    root.put(b'x', b'')  # follows the cancel on the same connection
    root.call(LEASE + 'LeaseRevoke', ID=holder)
    second.result()
    assert queue_length(root) == 1


@pytest.mark.parametrize('method', [MAINTENANCE + 'Snapshot', KV + 'Range', KV + 'RangeStream'])
def test_a_revocation_ends_a_transfer(t, method):
    s, root = start(t)
    root.fill(b'a', 8, b'secret' * 200000, batch=1)
    root.call(AUTH + 'UserGrantRole', user='alice', role='root')
    peer = h2raw.Peer(s.client_port, window=65535, headers=[('token', login(s.client_port, 'alice', 'alice'))])
    stream = peer.call(pb.RangeRequest(key=b'a', range_end=b'b') if 'Range' in method else b'', method)
    peer.wait_for_data(stream)
    REVOCATIONS['delete user'](root)
    peer.grow(stream, 1 << 30)
    received = peer.wait(stream)
    assert received.status != (0, '') and sum(map(len, received.messages)) < 4000000


def test_a_grant_that_would_not_take_effect_is_rejected(t):
    s, root = start(t)
    def grant(kind, end):
        return root.outcome(AUTH + 'RoleGrantPermission', name='alice', perm={'permType': kind, 'key': b'a', 'range_end': end})
    assert grant(READWRITE, b'az')[0] == grant(READ, b'b')[0] == 0
    code, text = grant(READ, b'az')
    assert code == 9 and 'revoke-permission' in text, text
    root.call(AUTH + 'RoleRevokePermission', role='alice', key=b'a', range_end=b'az')
    assert grant(READ, b'az')[0] == 0
    assert 'permission denied' in user(s.client_port, 'alice').outcome(KV + 'Put', key=b'a1')[1]
