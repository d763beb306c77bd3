"""Tests leases with Debian's etcdctl 3.4 and cairnctl, on one and three members: grant, revoke, time to live, list,
keep-alive, expiry, restart and leader change.
"""
import base64
import functools
import json
import re
import subprocess

from api import KV, op_put, txn
from cairn_test import until
from cluster import Cluster
from grpc_client import Client

CTLS = ('cairnctl', 'debian-etcdctl')
SHORT_TTL_S = 8  # for a lease that must both survive a few commands and expire within the test


def grant(run, ttl, ctl='cairnctl'):
    words = run('lease', 'grant', str(ttl), ctl=ctl)[0].split()
    assert words[0] == 'lease' and words[2:4] == ['granted', 'with'], words
    return words[1], words[4]


def put_with_lease(run, key, ttl, ctl='cairnctl'):
    """Puts a key with a new lease, and returns the lease. Starts again if a slow machine lets it expire first."""
    def attempt():
        lease, _ = grant(run, ttl, ctl)
        _, err, rc = run('put', key, 'v', f'--lease={lease}', ctl=ctl, ok=False)
        assert rc == 0 or 'lease not found' in err or 'deadline exceeded' in err, err
        return rc == 0 and lease
    return until(f'{key} has a lease', attempt)


def test_lease_commands(t):
    s = t.server().start()
    for ctl in CTLS:
        lease, ttl = grant(s.ctl, 500, ctl)
        assert ttl == 'TTL(500s)', ttl
        assert grant(s.ctl, 1, ctl)[1] == 'TTL(2s)'
        for key in ('lb', 'la'):
            s.ctl('put', key, 'v', f'--lease={lease}', ctl=ctl)
        out = s.ctl('lease', 'timetolive', lease, '--keys', ctl=ctl)[0]
        assert out.startswith(f'lease {lease} granted with TTL(500s), remaining(') and \
            out.endswith('), attached keys([la lb])\n'), out
        assert lease in s.ctl('lease', 'list', ctl=ctl)[0].splitlines()
        out = s.ctl('lease', 'keep-alive', '--once', lease, ctl=ctl)[0]
        assert out == f'lease {lease} keepalived with TTL(500)\n', out
        rev = s.json('get', 'x', ctl=ctl)['header']['revision']
        assert s.ctl('lease', 'revoke', lease, ctl=ctl)[0] == f'lease {lease} revoked\n'
        after = s.json('get', 'l', '--prefix', ctl=ctl)
        assert after['header']['revision'] == rev + 1 and 'kvs' not in after, after
        assert s.ctl('lease', 'timetolive', lease, ctl=ctl)[0] == f'lease {lease} already expired\n'
        for args, text in ((('revoke', lease), 'failed to revoke lease (etcdserver: requested lease not found)'),
                           (('grant', '9000000001'), 'failed to grant lease (etcdserver: too large lease TTL)')):
            _, err, rc = s.ctl('lease', *args, ctl=ctl, ok=False)
            # Only cairnctl adds an indented next step after etcd's text.
            next_step = r'(  .*\n)*' if ctl == 'cairnctl' else ''
            assert rc == 1 and re.search(rf'Error: {re.escape(text)}\n{next_step}\Z', err), (args, err, rc)
        _, err, rc = s.ctl('put', 'a', 'b', f'--lease={lease}', ctl=ctl, ok=False)
        assert rc == 1 and 'etcdserver: requested lease not found' in err, err


def test_expiry(t):
    s = t.server().start()
    for ctl in CTLS:
        lease = put_with_lease(s.ctl, 'k', 2, ctl)
        until('the lease expires', lambda: s.ctl('get', 'k')[0] == '')
        out = s.ctl('lease', 'timetolive', lease, ctl=ctl)[0]
        assert out == f'lease {lease} already expired\n', out
    assert s.ctl('lease', 'list')[0] == 'found 0 leases\n'


def test_restart_keeps_leases(t):
    s = t.server().start()
    long = put_with_lease(s.ctl, 'long', 600)
    put_with_lease(s.ctl, 'short', SHORT_TTL_S)
    s.stop()
    s.start()
    assert s.ctl('get', 'short')[0] == 'short\nv\n'  # the restart resets its TTL
    until('the lease expires', lambda: s.ctl('get', 'short')[0] == '')
    assert s.ctl('get', 'long')[0] == 'long\nv\n'
    assert s.ctl('lease', 'list')[0] == f'found 1 leases\n{long}\n'


def keep_alive(t, url, lease, ctl):
    """Starts a `lease keep-alive` process and returns it."""
    return subprocess.Popen([str(t.bin(ctl)), f'--endpoints={url}', 'lease', 'keep-alive', lease],
                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)


def test_three_members(t):
    """Every member serves lease requests, followers forward them to the leader, and leases survive a leader change."""
    c = Cluster(t)
    c.start()
    leader = c.leader()
    followers = [m for m in c.members if m is not leader]
    for ctl in CTLS:
        for m in c.members:
            def run(*args, m=m, **kw):
                return c.ctl(*args, members=[m], **kw)
            lease, _ = grant(run, 300, ctl)
            run('put', 'k' + lease, 'v', f'--lease={lease}', ctl=ctl)
            out = run('lease', 'timetolive', lease, '--keys', ctl=ctl)[0]
            assert 'granted with TTL(300s), remaining(29' in out and f'[k{lease}]' in out, out
            out = run('lease', 'keep-alive', '--once', lease, ctl=ctl)[0]
            assert out == f'lease {lease} keepalived with TTL(300)\n', out
            assert run('lease', 'timetolive', '1234', ctl=ctl)[0] == 'lease 0000000000001234 already expired\n'
            run('lease', 'revoke', lease, ctl=ctl)
            assert run('get', 'k' + lease)[0] == ''
    p = keep_alive(t, followers[0].url, put_with_lease(c.ctl, 'kept', SHORT_TTL_S), 'cairnctl')

    def check_kept(members):
        """Waits for the expiry of a younger lease, so that only renewals can have kept the key."""
        run = functools.partial(c.ctl, members=members)
        put_with_lease(run, 'left', SHORT_TTL_S + 2)  # a new leader adds an election timeout
        until('the lease expires', lambda: run('get', 'left')[0] == '')
        assert run('get', 'kept')[0] == 'kept\nv\n'
    try:
        check_kept(c.members)
        leader.kill()
        c.wait(followers)
        check_kept(followers)
        assert p.poll() is None
    finally:
        p.kill()
        p.communicate()
    until('the lease expires', lambda: c.ctl('get', 'kept', members=followers)[0] == '')
    leader.start()
    c.wait()
    c.assert_equal()
    assert c.ctl('lease', 'list')[0] == 'found 0 leases\n'


def test_very_many_keys(t):
    """The leader and the followers list all keys of a large lease, and revoking it deletes them."""
    count = 20_000
    c = Cluster(t).start()
    lease, _ = grant(c.ctl, 3000)
    p = Client(c.leader().client_port)
    for at in range(0, count, 125):
        p.call(KV + 'Txn', txn(success=[op_put(b'%07d' % (i * 7919 % count), b'', lease=int(lease, 16)) for i in range(at, at + 125)]))
    p.close()
    for m in c.members:
        got = json.loads(c.ctl('lease', 'timetolive', lease, '--keys', '-w', 'json', members=[m])[0])
        keys = [int(base64.b64decode(k)) for k in got['keys']]
        assert got['granted-ttl'] == 3000 and keys == list(range(count)), (len(keys), keys[:3])
    c.ctl('lease', 'revoke', lease)
    assert c.ctl('get', '', '--prefix', '--count-only', '-w', 'fields')[0].count('"Count" : 0') == 1


def test_checkpoint_gates(t):
    """The member starts with the lease feature gates, and leases work."""
    s = t.server(args=['--feature-gates=LeaseCheckpoint=true,LeaseCheckpointPersist=true,'
                       'FastLeaseKeepAlive=false']).start()
    lease, _ = grant(s.ctl, 1000)
    assert s.ctl('lease', 'keep-alive', '--once', lease)[0] == f'lease {lease} keepalived with TTL(1000)\n'
    assert json.loads(s.ctl('lease', 'timetolive', lease, '-w', 'json')[0])['granted-ttl'] == 1000
