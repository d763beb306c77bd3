# SPDX-License-Identifier: Apache-2.0
"""Tests authentication and RBAC with cairnctl and Debian's etcdctl: enabling, logins, permissions on keys,
transactions, leases and watches, client certificates, tokens across members and restarts, JWT, and snapshots.

AUTH_TEST_BINARY  runs the same tests against another server, such as etcd 3.7, whose behavior they describe
"""
import concurrent.futures
import functools
import os
import subprocess
import threading
import time

import pytest

import h2raw
from accounts import ALICE, ARGS, DENIED, EMPTY, ROOT, expect_error, populate
from api import METHODS, op_put
from cairn_test import HANG_S, until
from cluster import Cluster
from grpc_client import login
from watch_stream import WatchStream

BINARY = os.environ.get('AUTH_TEST_BINARY')
ANONYMOUS = {'Auth/AuthStatus', 'Health/Check', 'Health/List', 'Health/Watch'}
WITH_CERTIFICATE = ANONYMOUS | {'Cluster/MemberList', 'Maintenance/Alarm', 'Maintenance/Status',
                                *(f'Lease/Lease{name}' for name in ('Grant', 'KeepAlive', 'Leases', 'Revoke', 'TimeToLive'))}
BAD_TOKEN = 'etcdserver: invalid auth token'
BAD_LOGIN = 'etcdserver: authentication failed, invalid user ID or password'


def server(t, *args, **kw):
    return t.server(args=[*ARGS, *args], binary=BINARY, **kw)


def with_token(token):
    return '--auth-jwt-token', token


def test_enable_and_disable(t):
    s = server(t).start()
    for ctl in 'cairnctl', 'debian-etcdctl':
        expect_error(s.ctl, 'etcdserver: root user does not exist', 'auth', 'enable', ctl=ctl)
    populate(s.ctl)
    expect_error(s.ctl, EMPTY, 'get', 'a')
    for ctl in 'cairnctl', 'debian-etcdctl':
        expect_error(s.ctl, BAD_LOGIN, '--user', 'alice:no', 'get', 'a', ctl=ctl)
        expect_error(s.ctl, BAD_LOGIN, '--user', 'nobody:apw', 'get', 'a', ctl=ctl)
        assert s.ctl(*ALICE, 'get', 'a', ctl=ctl)[0] == 'a\nv\n'
        expect_error(s.ctl, DENIED, *ALICE, 'get', 'c', ctl=ctl)
        expect_error(s.ctl, DENIED, *ALICE, 'auth', 'disable', ctl=ctl)
        expect_error(s.ctl, 'etcdserver: invalid auth management', *ROOT, 'user', 'delete', 'root', ctl=ctl)
        expect_error(s.ctl, 'etcdserver: invalid auth management', *ROOT, 'role', 'delete', 'root', ctl=ctl)
        expect_error(s.ctl, 'etcdserver: invalid auth management', *ROOT, 'user', 'revoke-role', 'root', 'root', ctl=ctl)
    token = login(s.client_port, 'alice', 'apw')
    s.ctl(*ROOT, 'auth', 'disable')
    assert s.ctl('get', 'c')[0] == 'c\nv\n'
    assert s.ctl(*with_token(token), 'get', 'c')[0] == 'c\nv\n'  # the token is ignored
    s.ctl('auth', 'enable')
    expect_error(s.ctl, BAD_TOKEN, *with_token(token), 'get', 'a')  # enabling authentication does not make it valid again


def test_key_permissions(t):
    s = server(t).start()
    populate(s.ctl)
    for args in (('get', 'a', 'c'), ('get', 'a', 'b'), ('get', 'p', '--prefix'), ('get', 'x', '--from-key'),
                 ('get', 'y', 'z'), ('put', 'a1', 'v'), ('del', 'a', 'c'), ('put', 'b', 'v', '--prev-kv')):
        s.ctl(*ALICE, *args)
    for args in (('get', 'c'), ('get', 'a', 'c0'), ('get', 'a', '--from-key'), ('get', '', '--prefix'),
                 ('get', 'o', 'p2'), ('put', 'p1', 'v'), ('put', 'x', 'v'), ('del', 'p1'), ('del', 'a', 'd'),
                 ('get', 'a', '--prefix', '--consistency=s'), ('get', 'c', '--consistency=s')):
        if args[-1] == '--consistency=s' and args[1] == 'a':
            s.ctl(*ALICE, *args)
        else:
            expect_error(s.ctl, DENIED, *ALICE, *args)
    # Write permission alone does not allow reading the previous value.
    s.ctl(*ROOT, 'role', 'grant-permission', 'r', 'write', 'w')
    s.ctl(*ALICE, 'put', 'w', '1')
    expect_error(s.ctl, DENIED, *ALICE, 'put', 'w', '2', '--prev-kv')
    expect_error(s.ctl, DENIED, *ALICE, 'del', 'w', '--prev-kv')
    expect_error(s.ctl, DENIED, *ALICE, 'get', 'w')
    s.ctl(*ALICE, 'del', 'w')
    # A revocation takes effect immediately.
    s.ctl(*ROOT, 'role', 'revoke-permission', 'r', 'a', 'b')
    expect_error(s.ctl, DENIED, *ALICE, 'get', 'a')
    assert s.ctl(*ALICE, 'get', 'b')[0] == 'b\nv\n'
    s.ctl(*ROOT, 'role', 'delete', 'r')
    expect_error(s.ctl, DENIED, *ALICE, 'get', 'b')


def test_txn_permissions_cover_both_branches(t):
    s = server(t).start()
    populate(s.ctl)
    for text, is_allowed in ((b'mod("a") > "0"\n\nget a\nput b 1\n\nput b 2\n\n', True),
                             (b'mod("c") > "0"\n\nget a\n\n\n', False),
                             (b'mod("a") > "0"\n\nget a\n\nget c\n\n', False),   # the branch that is not taken
                             (b'mod("a") > "0"\n\nput p1 x\n\n\n', False),
                             (b'mod("x") > "0"\n\nget p1\n\ndel a\n\n', True)):
        out, err, rc = s.ctl(*ALICE, 'txn', ok=False, input=text.decode())
        assert (rc == 0) == is_allowed and (is_allowed or DENIED in err), (text, out, err)


def test_lease_permissions(t):
    s = server(t).start()
    populate(s.ctl)

    def grant():
        return s.ctl(*ALICE, 'lease', 'grant', '1000')[0].split()[1]
    alice_lease, root_lease = grant(), grant()
    s.ctl(*ALICE, 'put', 'a', 'v', f'--lease={alice_lease}')
    s.ctl(*ROOT, 'put', 'c', 'v', f'--lease={root_lease}')
    expect_error(s.ctl, DENIED, *ALICE, 'put', 'b', 'v', f'--lease={root_lease}')
    expect_error(s.ctl, DENIED, *ALICE, 'lease', 'revoke', root_lease)
    expect_error(s.ctl, DENIED, *ALICE, 'lease', 'timetolive', root_lease, '--keys')
    assert 'remaining' in s.ctl(*ALICE, 'lease', 'timetolive', root_lease)[0]
    assert 'attached keys([a])' in s.ctl(*ALICE, 'lease', 'timetolive', alice_lease, '--keys')[0]
    expect_error(s.ctl, DENIED, *ALICE, 'lease', 'list')
    expect_error(s.ctl, EMPTY, 'lease', 'grant', '5')
    s.ctl(*ALICE, 'lease', 'revoke', alice_lease)
    assert s.ctl(*ALICE, 'get', 'a')[0] == ''
    s.ctl(*ROOT, 'lease', 'revoke', root_lease)


def test_watch_permissions(t):
    s = server(t).start()
    populate(s.ctl)
    token = login(s.client_port, 'alice', 'apw')
    cases = ((b'a', b'c', None), (b'x', b'\0', None), (b'a', b'\0', DENIED), (b'c', b'', DENIED),
             (b'a', b'c0', DENIED))
    for headers, default in (((('token', token),), None), (((('authorization', token)),), None), ((), EMPTY),
                             ((('token', 'no.1'),), BAD_TOKEN)):
        w = WatchStream(s.client_port, headers=headers)
        for key, end, text in cases:
            w.create(key, end)
            first = w.read()
            assert first.created, first
            if default or text:
                last = first if first.canceled else w.read()
                assert last.canceled and last.cancel_reason.endswith(default or text), (headers, key, last)
            else:
                assert not first.canceled, first
        w.close()
    # In etcd, an established watch continues after its permission is revoked. A new one is rejected.
    w = WatchStream(s.client_port, headers=(('token', token),))
    w.create(b'a')
    assert w.read().created
    s.ctl(*ROOT, 'role', 'revoke-permission', 'r', 'a', 'b')
    s.ctl(*ROOT, 'put', 'a', 'seen')
    if BINARY:
        assert 'seen' in repr(w.read())
    else:
        w.wait_end()
        assert w.stream.status[0] == 14 and not w.stream.messages, w.stream.status
        w.close()
        w = WatchStream(s.client_port, headers=(('token', token),))
    w.create(b'a')
    assert w.read().canceled
    w.close()


def test_members_and_maintenance(t):
    s = server(t).start()
    populate(s.ctl)
    for args in (('member', 'add', 'n', '--peer-urls=http://127.0.0.1:1'), ('defrag',), ('compaction', '2'),
                 ('endpoint', 'hashkv'), ('snapshot', 'save', str(t.dir / 'no.db')),
                 ('user', 'list'), ('role', 'list'), ('user', 'get', 'root'), ('user', 'add', 'x:y'),
                 ('role', 'get', 'root')):
        expect_error(s.ctl, DENIED, *ALICE, *args)
    for args in (('member', 'list'), ('alarm', 'list'), ('endpoint', 'status'), ('user', 'get', 'alice'),
                 ('role', 'get', 'r')):
        s.ctl(*ALICE, *args)
    s.ctl(*ROOT, 'snapshot', 'save', str(t.dir / 'yes.db'))
    s.ctl(*ROOT, 'defrag')
    s.ctl(*ROOT, 'compaction', '2')


def test_token_invalidation_and_expiry(t):
    s = server(t, '--auth-token-ttl', '3').start()
    populate(s.ctl)
    s.ctl(*ROOT, 'user', 'add', 'bob:bpw')
    s.ctl(*ROOT, 'user', 'grant-role', 'bob', 'r')
    alice, bob = login(s.client_port, 'alice', 'apw'), login(s.client_port, 'bob', 'bpw')
    assert s.ctl(*with_token(alice), 'get', 'a')[0] == 'a\nv\n'
    assert s.ctl(*with_token('Bearer ' + alice), 'get', 'a')[0] == 'a\nv\n'
    s.ctl(*ROOT, 'user', 'passwd', 'alice', '--interactive=false', input='new')
    expect_error(s.ctl, BAD_TOKEN, *with_token(alice), 'get', 'a')
    expect_error(s.ctl, BAD_LOGIN, *ALICE, 'get', 'a')
    assert s.ctl('--user', 'alice:new', 'get', 'a')[0] == 'a\nv\n'
    assert s.ctl(*with_token(bob), 'get', 'a')[0] == 'a\nv\n'  # a new auth revision does not invalidate a simple token
    s.ctl(*ROOT, 'user', 'delete', 'bob')
    expect_error(s.ctl, BAD_TOKEN, *with_token(bob), 'get', 'a')
    alice = login(s.client_port, 'alice', 'new')

    def has_expired():
        time.sleep(4)  # unused for longer than the TTL and a tick
        return s.ctl(*with_token(alice), 'get', 'a', ok=False)[2] != 0
    until('the token expires', has_expired)
    expect_error(s.ctl, BAD_TOKEN, *with_token(alice), 'get', 'a')


def test_no_password(t):
    s = server(t).start()
    populate(s.ctl)
    s.ctl(*ROOT, 'user', 'add', 'carol', '--no-password')
    expect_error(s.ctl, 'auth: authentication failed, password was given for no password user', '--user', 'carol:x',
            'get', 'a')
    expect_error(s.ctl, 'bcrypt: password length exceeds 72 bytes', *ROOT, 'user', 'add', 'long:' + 'x' * 73)
    s.ctl(*ROOT, 'user', 'add', 'long:' + 'x' * 72)


def sign(directory, cn, subject=None):
    d = str(directory)
    (directory / 'x.ext').write_text('basicConstraints=CA:FALSE\nextendedKeyUsage=clientAuth\n')
    for cmd in (['ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', f'{d}/{cn}.key'],
                ['req', '-new', '-key', f'{d}/{cn}.key', '-subj', subject or f'/CN={cn}', '-out', f'{d}/x.csr'],
                ['x509', '-req', '-in', f'{d}/x.csr', '-CA', f'{d}/ca.crt', '-CAkey', f'{d}/ca.key',
                 '-CAcreateserial', '-days', '30', '-extfile', f'{d}/x.ext', '-out', f'{d}/{cn}.crt']):
        subprocess.run(['openssl', *cmd], check=True, capture_output=True, timeout=HANG_S)


def test_common_name_identifies_the_user(t):
    c = Cluster(t, 1, is_tls=True, args=[*ARGS, '--client-cert-auth'], binary=BINARY).start()
    for cn in 'alice', 'root', 'stranger':
        sign(c.certs, cn)
    sign(c.certs, 'nameless', '/O=nobody')

    def run(cn, *args, ok=True):
        d = str(c.certs)
        return t.run([str(t.bin('cairnctl')), '--endpoints', c.members[0].url, '--cacert', f'{d}/ca.crt', '--cert',
                      f'{d}/{cn}.crt', '--key', f'{d}/{cn}.key', *args], ok=ok)
    populate(c.ctl)
    c.ctl(*ROOT, 'user', 'passwd', 'alice', '--interactive=false', input='other')
    assert run('alice', 'get', 'a')[0] == 'a\nv\n'
    expect_error(lambda *a, **kw: run('alice', *a, **kw), DENIED, 'get', 'c')
    expect_error(lambda *a, **kw: run('alice', *a, **kw), DENIED, 'user', 'list')
    assert 'alice' in run('root', 'user', 'list')[0]
    expect_error(lambda *a, **kw: run('stranger', *a, **kw), DENIED, 'get', 'a')
    expect_error(lambda *a, **kw: run('stranger', *a, **kw), 'etcdserver: user name not found', 'user', 'list')
    # A certificate without a common name is a user without permissions, not an anonymous caller.
    nameless = functools.partial(run, 'nameless')
    expect_error(nameless, DENIED, 'get', 'a')
    expect_error(nameless, DENIED, 'put', 'a', 'x')
    expect_error(nameless, EMPTY, 'user', 'list')
    nameless('lease', 'grant', '10')
    nameless('endpoint', 'status')
    # A token takes precedence over the certificate, even if the token is invalid.
    expect_error(lambda *a, **kw: run('root', *a, **kw), DENIED, '--user', 'alice:other', 'get', 'c')
    expect_error(lambda *a, **kw: run('root', *a, **kw), BAD_TOKEN, *with_token('no.1'), 'get', 'a')


def test_what_a_caller_without_a_user_can_do(t):
    """Sends every method a valid request. SECURITY.md lists those that need no user, which are the same in etcd."""
    c = Cluster(t, 1, is_tls=True, args=ARGS, binary=BINARY).start()
    populate(c.ctl)
    sign(c.certs, 'stranger')
    context = h2raw.tls_context()
    context.load_cert_chain(c.certs / 'stranger.crt', c.certs / 'stranger.key')
    lease = int(c.ctl('lease', 'grant', '600')[0].split()[1], 16)
    fields = {'key': b'a', 'TTL': 600, 'revision': 1, 'role': 'r', 'peerURLs': ['https://127.0.0.1:1'], 'password': 'p',
              'leader': {'key': b'a', 'lease': lease}, 'success': [op_put(b'a', b'x')], 'perm': {'key': b'a'}, 'version': '3.6.0',
              'create_request': {'key': b'a'}}
    for headers, expected in (((), WITH_CERTIFICATE), ([('grpcgateway-accept', 'x')], ANONYMOUS)):  # that header hides the certificate
        allowed, peer = set(), h2raw.Peer(c.members[0].client_port, wrap=context.wrap_socket, headers=headers, window=1 << 20)
        for path, (request, _, _) in sorted(METHODS.items(), key=lambda item: item[0].endswith('Revoke')):
            name = path.split('/')[-1]
            values = fields | {'name': b'a' if path.startswith('/v3') else 'alice', 'ID': 0 if name == 'LeaseGrant' else lease}
            stream = peer.wait(peer.call(request(**{k: v for k, v in values.items() if k in request.DESCRIPTOR.fields_by_name}), path), 1)
            if stream.messages and b'etcdserver: ' not in stream.messages[0]:  # a watch is rejected in a message
                allowed.add(path.rpartition('.')[2])
        assert allowed == expected


@pytest.mark.nightly
def test_certificate_while_users_change(t):
    """The user is resolved at one auth revision and authorized at apply time, possibly at a later one. cairnctl then
    retries.
    """
    c = Cluster(t, 3, is_tls=True, args=[*ARGS, '--client-cert-auth'], binary=BINARY).start()
    for cn in 'alice', 'root':
        sign(c.certs, cn)
    populate(c.ctl)

    def run(cn, *args):
        d = str(c.certs)
        return t.run([str(t.bin('cairnctl')), '--endpoints', c.members[0].url, '--cacert', f'{d}/ca.crt', '--cert',
                      f'{d}/{cn}.crt', '--key', f'{d}/{cn}.key', *args])
    done = threading.Event()

    def change(name):
        while not done.is_set():
            run('root', 'role', 'add', name)
            run('root', 'role', 'delete', name)

    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        changes = [pool.submit(change, f'passing-{i}') for i in range(3)]
        try:
            for i in range(150):
                run('alice', 'put', 'a', str(i))
        finally:
            done.set()
        for f in changes:
            f.result()


def cluster(t, *args):
    return Cluster(t, 3, args=[*ARGS, *args], binary=BINARY).start()


def wait_member(c, m):
    """Waits until the member responds. The health check cannot be used, because it is rejected when authentication
    is on.
    """
    def answers():
        err = c.ctl('get', 'a', members=[m], ok=False)[1]
        return EMPTY in err
    until(m.name, answers)


def test_auth_state_is_replicated(t):
    c = cluster(t)
    populate(c.ctl)
    for m in c.members:
        token = login(m.client_port, 'alice', 'apw')
        for other in c.members:
            assert c.ctl(*with_token(token), 'get', 'a', members=[other])[0] == 'a\nv\n'
            expect_error(c.ctl, DENIED, *with_token(token), 'put', 'c', 'x', members=[other])
    # A member that was down learns the change from the Raft log. Simple tokens are kept only in memory.
    m = c.members[1]
    m.kill()
    c.ctl(*ROOT, 'role', 'revoke-permission', 'r', 'a', 'b', members=[c.members[0]])
    m.start()
    wait_member(c, m)
    expect_error(c.ctl, DENIED, *ALICE, 'get', 'a', members=[m])
    assert c.ctl(*ALICE, 'get', 'b', members=[m])[0] == 'b\nv\n'
    for m in c.members:
        m.stop()
    for m in c.members:
        m.start()
    for m in c.members:
        wait_member(c, m)
        expect_error(c.ctl, BAD_LOGIN, '--user', 'alice:no', 'get', 'b', members=[m])
        expect_error(c.ctl, DENIED, *ALICE, 'get', 'a', members=[m])
        assert c.ctl(*ALICE, 'get', 'b', members=[m])[0] == 'b\nv\n'


def test_auth_state_survives_restart(t):
    s = server(t).start()
    populate(s.ctl)
    for shut_down in s.stop, s.kill:
        token = login(s.client_port, 'alice', 'apw')
        shut_down()
        s.start(wait=False)
        s.wait_listening()
        until('the server responds', lambda: s.ctl('get', 'a', ok=False)[1].find(EMPTY) >= 0)
        assert s.ctl(*ALICE, 'get', 'a')[0] == 'a\nv\n'
        if shut_down == s.stop:  # after a kill, replaying the log entry recreates the token
            expect_error(s.ctl, BAD_TOKEN, *with_token(token), 'get', 'a')
        assert 'AuthRevision: 10' in s.ctl(*ROOT, 'auth', 'status')[0], s.ctl(*ROOT, 'auth', 'status')[0]


def test_jwt(t):
    key, pub = t.dir / 'jwt.pem', t.dir / 'jwt.pub'
    for cmd in (['genpkey', '-algorithm', 'RSA', '-pkeyopt', 'rsa_keygen_bits:2048', '-out', str(key)],
                ['pkey', '-in', str(key), '-pubout', '-out', str(pub)]):
        subprocess.run(['openssl', *cmd], check=True, capture_output=True, timeout=HANG_S)
    c = cluster(t, '--auth-token', f'jwt,pub-key={pub},priv-key={key},sign-method=RS256,ttl=10m')
    populate(c.ctl)
    token = login(c.members[0].client_port, 'alice', 'apw')
    assert token.count('.') == 2
    for m in c.members:
        assert c.ctl(*with_token(token), 'get', 'a', members=[m])[0] == 'a\nv\n'
        expect_error(c.ctl, BAD_TOKEN, *with_token(token[:-8] + 'AAAAAAAA'), 'get', 'a', members=[m])
    m = c.members[2]
    m.kill()
    m.start()
    wait_member(c, m)
    assert c.ctl(*with_token(token), 'get', 'a', members=[m])[0] == 'a\nv\n'  # a JWT needs no server state
    c.ctl(*ROOT, 'role', 'add', 'another')
    for m in c.members:
        until('the change is applied', lambda: 'revision of auth store is old' in c.ctl(
            *with_token(token), 'get', 'a', members=[m], ok=False)[1])
    # With only the public key, a member verifies tokens but cannot issue them.
    m = c.members[0]
    m.args = ['--auth-token', f'jwt,pub-key={pub},sign-method=RS256']
    token = login(c.members[1].client_port, 'alice', 'apw')
    m.stop()
    m.start()
    wait_member(c, m)
    assert c.ctl(*with_token(token), 'get', 'a', members=[m])[0] == 'a\nv\n'
    expect_error(c.ctl, 'auth: token signing attempted with verify-only key', *ALICE, 'get', 'a', members=[m])


def test_invalid_token_options_fail_startup(t):
    for spec, text in (('jwt', 'auth: invalid auth options'), ('bogus', 'auth: invalid auth options'),
                       ('jwt,sign-method=RS256', 'auth: missing key data')):
        s = server(t, '--auth-token', spec)
        s.start(wait=False)
        assert s.process.wait(HANG_S) == 1
        assert text in s.log(), s.log()[-1000:]


def test_snapshot(t):
    s = server(t).start()
    populate(s.ctl)
    snap = t.dir / 'snap.db'
    s.ctl(*ROOT, 'snapshot', 'save', str(snap))
    s.stop()
    n = server(t, name='restored')
    peer = f'http://127.0.0.1:{n.peer_port}'
    t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', str(snap), '--data-dir', str(n.data_dir), '--name',
           'restored', '--initial-cluster', f'restored={peer}', '--initial-advertise-peer-urls', peer])
    n.start(wait=False)
    n.wait_listening()
    until('the server responds', lambda: n.ctl('get', 'a', ok=False)[1].find(EMPTY) >= 0)
    assert n.ctl(*ALICE, 'get', 'a')[0] == 'a\nv\n'
    expect_error(n.ctl, DENIED, *ALICE, 'get', 'c')
