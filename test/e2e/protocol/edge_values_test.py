"""Sends edge values in every field of every RPC: negative, zero and huge numbers, empty keys and names, a NUL byte
as the range end, and unknown IDs. Whatever the response, the member must keep running and be able to restart from
its WAL.

ODD_REQUESTS  random combinations per RPC, in addition to one field at a time (default 40)
ODD_SEED      seed for those combinations (default 1)
"""
import os
import random

import h2raw
from api import AUTH, CLUSTER, ELECTION, KV, LEASE, LOCK, MAINTENANCE, WATCH, field, op_delete, op_put, pb, txn
from grpc_client import Client, login

REQUESTS = int(os.environ.get('ODD_REQUESTS', '40'))
SEED = int(os.environ.get('ODD_SEED', '1'))
MAX_IN_FLIGHT = 20  # in-flight calls per connection

NUMBERS = (0, 1, 2, 3, 7, -1, -2, 1 << 31, -(1 << 31), (1 << 53) + 1, (1 << 63) - 1, -(1 << 63))
ENUMS = (0, 1, 2, 3, 4, 5, 99, -1)
BOOLEANS = (0, 1)
TEXTS = (b'', b'\0', b'a', b'b', b'k\0', b'\xff', b'\0\0', b'x' * 300)
NAMES = (b'', b'root', b'u', b'r', b'\0', b'\xff\xfe', b'n' * 300)
PASSWORDS = (b'', b'p', b'\0', b'p' * 72, b'p' * 73, b'p' * 5000)
VERSIONS = (b'', b'3.5.0', b'3.4', b'3.6', b'4.0.0', b'-1.0.0', b'v', b'9' * 100)
URLS = (b'', b'http://', b'x', b'http://127.0.0.1', b'\0')


class Message:
    """A field whose value is a nested message of edge values."""

    def __init__(self, parts):
        self.parts = parts


RANGE = {1: TEXTS, 2: TEXTS, 3: NUMBERS, 4: NUMBERS, 5: ENUMS, 6: ENUMS, 7: BOOLEANS, 8: BOOLEANS, 9: BOOLEANS,
         10: NUMBERS, 11: NUMBERS, 12: NUMBERS, 13: NUMBERS}
PUT = {1: TEXTS, 2: TEXTS, 3: NUMBERS, 4: BOOLEANS, 5: BOOLEANS, 6: BOOLEANS}
DELETE = {1: TEXTS, 2: TEXTS, 3: BOOLEANS}
COMPARE = {1: ENUMS, 2: ENUMS, 3: TEXTS, 4: NUMBERS, 5: NUMBERS, 6: NUMBERS, 7: TEXTS, 8: NUMBERS, 64: TEXTS}
INNER = {1: Message(COMPARE), 2: Message({1: Message(RANGE)}), 3: Message({2: Message(PUT)})}
OP = {1: Message(RANGE), 2: Message(PUT), 3: Message(DELETE), 4: Message(INNER)}
PERMISSION = {1: ENUMS, 2: TEXTS, 3: TEXTS}
LEADER_KEY = {1: TEXTS, 2: TEXTS, 3: NUMBERS, 4: NUMBERS}
RPCS = (
    (KV + 'Range', RANGE), (KV + 'RangeStream', RANGE), (KV + 'Put', PUT), (KV + 'DeleteRange', DELETE),
    (KV + 'Txn', {1: Message(COMPARE), 2: Message(OP), 3: Message(OP)}),
    (LEASE + 'LeaseGrant', {1: NUMBERS, 2: NUMBERS}), (KV + 'Put', PUT),
    (LEASE + 'LeaseTimeToLive', {1: NUMBERS, 2: BOOLEANS}), (LEASE + 'LeaseKeepAlive', {1: NUMBERS}),
    (LEASE + 'LeaseLeases', {}), (LEASE + 'LeaseRevoke', {1: NUMBERS}),
    (MAINTENANCE + 'HashKV', {1: NUMBERS}), (KV + 'Compact', {1: NUMBERS, 2: BOOLEANS}),
    (MAINTENANCE + 'HashKV', {1: NUMBERS}), (KV + 'Range', RANGE), (MAINTENANCE + 'Hash', {}),
    (MAINTENANCE + 'Status', {}), (MAINTENANCE + 'Defragment', {}), (MAINTENANCE + 'MoveLeader', {1: NUMBERS}),
    (MAINTENANCE + 'Downgrade', {1: ENUMS, 2: VERSIONS}),
    (CLUSTER + 'MemberAdd', {1: URLS, 2: BOOLEANS}), (CLUSTER + 'MemberRemove', {1: NUMBERS}),
    (CLUSTER + 'MemberUpdate', {1: NUMBERS, 2: URLS}), (CLUSTER + 'MemberPromote', {1: NUMBERS}),
    (CLUSTER + 'MemberList', {1: BOOLEANS}),
    (LOCK + 'Unlock', {1: TEXTS}), (ELECTION + 'Leader', {1: TEXTS}), (ELECTION + 'Resign', {1: Message(LEADER_KEY)}),
    (ELECTION + 'Proclaim', {1: Message(LEADER_KEY), 2: TEXTS}),
    (AUTH + 'AuthStatus', {}), (AUTH + 'Authenticate', {1: NAMES, 2: PASSWORDS}),
    (AUTH + 'RoleAdd', {1: NAMES}),
    (AUTH + 'RoleGrantPermission', {1: NAMES, 2: Message(PERMISSION)}),
    (AUTH + 'UserAdd', {1: NAMES, 2: PASSWORDS, 3: Message({1: BOOLEANS}), 4: PASSWORDS}),
    (AUTH + 'UserChangePassword', {1: NAMES, 2: PASSWORDS, 3: PASSWORDS}),
    (AUTH + 'UserGrantRole', {1: NAMES, 2: NAMES}), (AUTH + 'UserGet', {1: NAMES}), (AUTH + 'UserList', {}),
    (AUTH + 'RoleGet', {1: NAMES}), (AUTH + 'RoleList', {}),
    (AUTH + 'RoleRevokePermission', {1: NAMES, 2: TEXTS, 3: TEXTS}),
    (AUTH + 'UserRevokeRole', {1: NAMES, 2: NAMES}), (AUTH + 'RoleDelete', {1: NAMES}),
    (AUTH + 'UserDelete', {1: NAMES}),
)
CREATE_WATCH = {1: TEXTS, 2: TEXTS, 3: NUMBERS, 4: BOOLEANS, 5: ENUMS, 6: BOOLEANS, 7: NUMBERS, 8: BOOLEANS}


def random_body(rng, parts, probability):
    out = b''
    for number, values in parts.items():
        if isinstance(values, Message):
            for _ in range(rng.choice((0, 1, 1, 2, 3))):
                out += field(number, random_body(rng, values.parts, probability))
        elif rng.random() < probability:
            out += field(number, rng.choice(values))
    return out


def bodies(rng, parts):
    yield b''
    for number, values in parts.items():
        if isinstance(values, Message):
            yield field(number, b'')
            continue
        for value in values:  # the first field alone, and every other field with a valid first field
            yield field(number, value) if number == 1 else (
                field(1, b'a' if parts[1] in (TEXTS, NAMES) else 1) if not isinstance(parts[1], Message) else b''
            ) + field(number, value)
    for _ in range(REQUESTS if parts else 0):
        yield random_body(rng, parts, rng.choice((0.2, 0.5, 0.9)))


def connect(server, headers=()):
    return h2raw.Peer(server.client_port, window=1 << 30, headers=headers)


def send(peer, path, all_bodies):
    """Sends all bodies and waits for a response to each. Returns the status codes."""
    todo, codes = list(all_bodies), []
    # Raft silently drops the second of two concurrent membership changes
    at_once = 1 if path.startswith(CLUSTER) else MAX_IN_FLIGHT
    while todo:
        now, todo = todo[:at_once], todo[at_once:]
        codes += [peer.wait(sid).status[0] for sid in [peer.call(body, path, headers=[('grpc-timeout', '20S')]) for body in now]]
    return codes


def send_edge_values(server, rng):
    peer = connect(server)
    for path, parts in RPCS:
        codes = send(peer, path, bodies(rng, parts))
        assert 12 not in codes or path.endswith('RangeStream'), f'{path} does not exist'
    peer.close()


def assert_alive(server, pid):
    assert server.process.poll() is None and server.process.pid == pid, server.log()[-3000:]
    server.ctl('put', 'lives', '1')


def test_edge_values(t):
    s = t.server().start()
    pid = s.process.pid
    send_edge_values(s, random.Random(SEED))
    assert_alive(s, pid)
    before = s.json('get', '', '--prefix')
    s.stop()
    s.start()
    assert s.json('get', '', '--prefix')['kvs'] == before['kvs']
    assert_alive(s, s.process.pid)


def test_edge_values_in_watches(t):
    """Watches from every edge revision, before and after a compaction."""
    s = t.server().start()
    pid, rng = s.process.pid, random.Random(SEED)
    for round_ in range(2):
        for i in range(5):
            s.ctl('put', 'a', str(i))
        s.ctl('del', 'a')
        peer = connect(s)
        for body in bodies(rng, CREATE_WATCH):
            sid = peer.call(field(1, body), WATCH, flags=0)
            peer.send(h2raw.data(sid, field(3, b'')))
            peer.wait(sid, 1)
        s.ctl('put', 'a', 'x')
        assert_alive(s, pid)
        peer.close()
        if round_ == 0:
            s.ctl('compaction', '4')
    assert_alive(s, pid)


def alarms(server):
    return sorted((a.memberID, a.alarm) for a in Client(server.client_port).call(MAINTENANCE + 'Alarm').alarms)


def test_edge_values_in_alarms(t):
    """Raises alarms until the member rejects them. They survive a restart and can then be cleared."""
    s = t.server().start()
    alarm = MAINTENANCE + 'Alarm'
    send(connect(s), alarm, bodies(random.Random(SEED), {1: ENUMS, 2: NUMBERS, 3: ENUMS}))
    send(connect(s), alarm, (pb.AlarmRequest(action='ACTIVATE', memberID=i * 0x9e3779b97f4a7c15 % 2**64, alarm='NOSPACE') for i in range(1, 1200)))
    raised = alarms(s)
    assert 1000 < len(raised) < 1100, len(raised)
    s.stop()
    s.start(wait=False)  # the alarms make it unhealthy
    assert alarms(s.wait_listening()) == raised
    send(connect(s), alarm, (pb.AlarmRequest(action='DEACTIVATE', memberID=member, alarm=kind) for member, kind in raised))
    assert not alarms(s)
    assert_alive(s, s.process.pid)


def test_edge_values_with_auth(t):
    """Sends the requests anonymously and as a user with range permissions."""
    s = t.server().start()
    pid = s.process.pid
    for line in ('user add root:p', 'user grant-role root root', 'role add r', 'user add u:p', 'user grant-role u r',
                 'role grant-permission r readwrite a c', 'role grant-permission r read x --from-key', 'auth enable'):
        s.ctl(*line.split())
    known, rng = connect(s, [('token', login(s.client_port, 'u', 'p'))]), random.Random(SEED)
    assert send(known, KV + 'Range', [field(1, b'a')]) == [0]
    for peer in connect(s), known:
        for path, parts in RPCS:
            for body in bodies(rng, parts) if not path.startswith(AUTH) else ():
                peer.wait(peer.call(body, path))
    assert s.process.poll() is None and s.process.pid == pid, s.log()[-3000:]
    s.ctl('--user', 'root:p', 'put', 'lives', '1')


def assert_restarts(s):
    assert_alive(s, s.process.pid)
    s.stop()
    assert_alive(s.start(), s.process.pid)


def test_removal_of_the_last_voter(t):
    s = t.server(args=['--strict-reconfig-check=false']).start()
    member = s.json('member', 'list')['members'][0]['ID']
    assert 'not enough started members' in s.ctl('member', 'remove', f'{member:x}', ok=False)[1]
    assert_restarts(s)


def test_more_learners_than_raft_holds(t):
    s = t.server(args=['--max-learners=100']).start()
    learners = (pb.MemberAddRequest(peerURLs=[f'http://127.0.1.{i}:1'], isLearner=True) for i in range(65))
    assert send(connect(s), CLUSTER + 'MemberAdd', learners) == [0] * 64 + [9]
    assert_restarts(s)


def test_long_peer_urls(t):
    """JSON needs six bytes for each <, so the member's record would exceed 1 MiB."""
    s = t.server().start()
    codes = [Client(s.client_port).outcome(CLUSTER + 'MemberAdd', peerURLs=[f'http://{"<" * size}:1'], isLearner=True)[0] for size in (200_000, 60_000)]
    assert_restarts(s)
    assert codes == [3, 0]


def test_compaction_of_a_key_that_one_txn_deleted_and_put(t):
    s = t.server().start()
    s.ctl('put', 'a', '1')
    Client(s.client_port).outcome(KV + 'Txn', txn(success=[op_delete(b'a', b'\0'), op_put(b'a', b'')]))
    s.ctl('compaction', '--physical', str(s.json('get', 'a')['header']['revision']))
    assert_restarts(s)
