# SPDX-License-Identifier: Apache-2.0
"""Non-interference: two members with different secret data give the same responses to callers that may not read it.

NONINTERFERENCE_REQUESTS sets the number of random requests (default 1500), NONINTERFERENCE_SEED the seed.
"""
import base64
import json
import os
import random

import pytest

from api import AUTH, ELECTION, KV, LEASE, LOCK, MAINTENANCE, compare, encode, field, fields, op_delete, op_put, op_range, op_txn, tree, txn
from grpc_client import Client, user
from http_raw import post

REQUESTS = int(os.environ.get('NONINTERFERENCE_REQUESTS', 1500))
SEED = int(os.environ.get('NONINTERFERENCE_SEED', 1))
SECRETS = [b's/%c' % c for c in b'abcdefgh']
KEYS = SECRETS + [b'p/big', b'p/1', b'p/2', b's/', b's/n000100', b'\0', b'']
RANGE_ENDS = [b'', b'', b's0', b's/d', b'p0', b'\0']
BIG = b'x' * (1 << 20)
OTHER_METHODS = [KV + 'RangeStream', KV + 'Compact', LOCK + 'Lock', LOCK + 'Unlock',
                 *(LEASE + m for m in ('LeaseLeases', 'LeaseTimeToLive', 'LeaseRevoke')),
                 *(ELECTION + m for m in ('Campaign', 'Leader', 'Observe', 'Proclaim', 'Resign')),
                 *(MAINTENANCE + m for m in ('Hash', 'HashKV', 'Snapshot', 'Defragment', 'Alarm')),
                 *(AUTH + m for m in ('AuthStatus', 'AuthDisable', 'UserList', 'UserGet', 'RoleGet', 'UserAdd')),
                 '/cairnpb.Top/Look']


def start_pair(t, *args):
    return [t.server(name=name, args=['--bcrypt-cost=4', *args]).start() for name in ('a', 'b')]


def prepare(server, secrets, many):
    """Both members get the same public data, users and number of revisions."""
    root = Client(server.client_port)
    root.put(b'p/big', BIG)
    root.put(b'p/1', b'1')
    for key, value in secrets:
        root.put(key, value)
    root.fill(many, 4000)
    root.add_user('nobody')
    root.add_user('public', ('READ', b'p/', b'p0'))
    root.enable_auth()
    port = server.client_port
    return [Client(port), Client(port, 'invalid.1'), user(port, 'nobody'), user(port, 'public')]


def random_op(rng, depth):
    key, end = rng.choice(KEYS), rng.choice(RANGE_ENDS)
    kind = rng.randrange(4 if depth < 2 else 3)
    flag = lambda *names: {rng.choice(names): rng.random() < 0.5}
    if kind == 0:
        return op_range(key, end, limit=rng.choice([0, 0, 1]), **flag('serializable', 'keys_only', 'count_only'))
    if kind == 1:
        return op_put(key, rng.choice([b'', b'v']), **flag('prev_kv', 'ignore_value', 'ignore_lease'))
    return op_delete(key, end, **flag('prev_kv')) if kind == 2 else op_txn(random_txn(rng, depth + 1))


def random_branch(rng, depth):
    if depth == 0 and rng.random() < 0.4:  # more than 2 GiB of response, or more work than a Txn may take
        return tree(rng.choice([op_range(b'p/big'), op_range(b's/', b's0')]), 60, 60)
    return [random_op(rng, depth) for _ in range(rng.randrange(3))]


def random_txn(rng, depth=0):
    compares = [compare(rng.choice(KEYS), rng.choice(RANGE_ENDS), rng.randrange(5), rng.randrange(4))
                for _ in range(rng.randrange(3))]
    return txn(compares, random_branch(rng, depth), random_branch(rng, depth))


def random_request(rng):
    kind = rng.randrange(8)
    if kind < 3:
        return KV + 'Txn', random_txn(rng)
    if kind == 3:  # read-only, with up to 2.5 GiB of response
        return KV + 'Txn', txn([compare(rng.choice(SECRETS))], [op_range(b's/', b's0')] * 128)
    if kind < 6:
        (op, body), = random_op(rng, 2).ListFields()
        return KV + {1: 'Range', 2: 'Put', 3: 'DeleteRange'}[op.number], body
    path = rng.choice(OTHER_METHODS)
    second = 7 if path.startswith('/v3') else rng.choice([0, 1])  # without a lease, Lock grants one with a random ID
    return path, field(1, rng.choice([b's', b's/a', 7])) + (field(2, second) if second else b'')


def without_ids(outcome):
    """The members differ in their cluster and member IDs only: even the revisions are equal."""
    code, result = outcome
    if code != 0:
        return outcome
    return [[(n, [f for f in fields(v) if f[0] > 2] if n == 1 else v) for n, v in fields(encode(m))]
            for m in (result if isinstance(result, list) else [result])]


@pytest.mark.nightly
def test_random_requests(t):
    a, b = start_pair(t)
    callers = list(zip(prepare(a, [(key, BIG) for key in SECRETS[:4] * 5] + [(b's/z%d' % i, BIG) for i in range(16)], b's/n'),
                       prepare(b, [(key, b'v') for key in SECRETS[4:] * 9], b't/n')))
    rng, outcomes = random.Random(SEED), set()
    for i in range(REQUESTS):
        path, body = random_request(rng)
        caller_index = rng.randrange(len(callers))
        first, second = (without_ids(c.outcome(path, body)) for c in callers[caller_index])
        assert first == second, \
            f'request {i}, caller {caller_index}, {path} {encode(body)[:200]}: {str(first)[:300]} != {str(second)[:300]}'
        outcomes.add(first[1] if isinstance(first, tuple) else 'OK')
    print(f'{REQUESTS} requests, {len(outcomes)} distinct outcomes, no difference')
    for text in ('OK', 'etcdserver: user name is empty', 'etcdserver: permission denied', 'etcdserver: invalid auth token'):
        assert text in outcomes, text


def test_json_gateway_reveals_no_key_names(t):
    server = t.server(args=['--bcrypt-cost=4']).start()
    prepare(server, [(b's/a', b'v')], b't/n')
    get = {'request_range': {'key': base64.b64encode(b'p/big').decode()}}
    answers = []
    for key in (b's/a', b's/b'):
        body = {'compare': [{'key': base64.b64encode(key).decode(), 'result': 'GREATER'}],
                'success': [{'request_txn': {'success': [get] * 60}}] * 60}
        answers.append(post(server.client_port, '/v3/kv/txn', json.dumps(body).encode()).json)
    assert answers[0] == answers[1] and 'user name is empty' in answers[0]['message'], answers


def test_near_the_quota(t):
    """Close to the quota, a put that adds data is rejected. That must not show which keys exist."""
    server = t.server(args=['--bcrypt-cost=4', f'--quota-backend-bytes={64 << 20}']).start()
    root = Client(server.client_port)
    root.put(b's/a', b'secret')
    root.add_user('writer', ('WRITE', b's/', b's0'))
    root.add_user('owner', ('READWRITE', b's/', b's0'))
    root.enable_auth()
    root, writer, owner = (user(server.client_port, name) for name in ('root', 'writer', 'owner'))
    put = lambda c, key: c.outcome(KV + 'Put', key=key, value=b'v')[0]
    for i in range(1000):
        root.outcome(KV + 'Put', key=b'fill%d' % i, value=b'x' * (256 << 10))
        if put(root, b'new%d' % i) != 0:
            break
    for _ in range(64):  # updates are still accepted, and move the usage well past the threshold
        root.put(b'fill0', b'x' * (16 << 10))
    for caller in (Client(server.client_port), writer):
        codes = [put(caller, key) for key in (b's/a', b's/b')]
        assert codes[0] == codes[1] != 0, codes
        codes = [caller.outcome(KV + 'Txn', txn(success=[op_put(key, b'v')])) for key in (b's/a', b's/b')]
        assert codes[0] == codes[1], codes
    assert put(owner, b's/a') == 0 and put(owner, b's/b') != 0  # confirms that the member is close to its quota
