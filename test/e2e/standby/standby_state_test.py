# SPDX-License-Identifier: Apache-2.0
"""Tests a standby's status, verification, leases, users and linearizable reads, with Cairn as the source."""
import http.client
import json
import re
import socket
import subprocess

import pytest

from api import LEASE
from cairn_test import HANG_S, Server, until
from conditions import expect_cleared, expect_condition
from grpc_client import Client
from standby import ROOT_USER, Load, Source, Standby, backup_findings, check_state_follows, granted_ttl, restore_source, value_of


def metric(s, name):
    found = re.search(rf'^cairn_standby_{name}{{.*}} (.*)$', s.get('/metrics')[1], re.M)
    return found and float(found[1])


@pytest.mark.nightly
def test_state_follows_and_is_backed_up(t):
    s = check_state_follows(Source(t).create())
    lease = s.json('get', 'leased')['kvs'][0]['lease']
    s.ctl('backup', 'wait')
    s.kill()
    assert granted_ttl(s.start(), lease) == 7200
    restored = s.restore('restored').start()
    assert restored.ctl('get', 'a', '--user=alice:changed')[0] == 'a\n299\n'
    assert 'TTL(7200s)' in restored.ctl('lease', 'timetolive', f'{lease:x}', ROOT_USER)[0]
    for command in ('verify', 'promote'):
        assert 'permission denied' in Server.ctl(s, 'standby', command, '--user=alice:changed', ok=False)[1]
    assert 'not a standby' in restored.ctl('standby', 'status', ROOT_USER, ok=False)[1]


@pytest.mark.nightly
def test_every_output_shows_an_outage(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, args=['--standby-verify-interval=1s']).start()
    revision = s.catch_up()
    until('a scheduled verification', lambda: s.status()['verified_revision'] == revision)
    out = s.ctl('standby', 'status')[0]
    assert 'following     yes' in out and '0 revisions, at most' in out, out
    assert (metric(s, 'following'), metric(s, 'lag_revisions')) == (1, 0) and metric(s, 'verified_timestamp_seconds') > 0
    assert 'its lag is 0 revisions' in str(expect_condition(s, 'standby'))

    source.cut()
    source.ctl('put', 'a', '1')
    assert 'cannot confirm that it is current' in s.ctl('get', 'a', '--command-timeout=60s', ok=False)[1]
    expect_condition(s, 'standby_not_following')
    status = until('a lag of 5 s', lambda: (now := s.status())['lag_ms'] >= 5000 and now, details=s.status)
    assert not status['ok'] and status['lag_ms'] >= 5000 and metric(s, 'lag_seconds') >= 5 and metric(s, 'following') == 0
    for command in (['standby', 'status'], ['standby', 'verify'], ['endpoint', 'health']):
        assert s.ctl(*command, ok=False)[2] == 1, command
    s.kill()
    s.start()
    assert s.status()['lag_ms'] == -1 and metric(s, 'lag_seconds') is None and 'unknown' in s.ctl('standby', 'status', ok=False)[0]
    source.cut(False)
    s.catch_up()
    assert s.ctl('get', 'a')[0] == 'a\n1\n'


def test_verify_under_writes_and_compactions(t):
    source = Source(t).create()
    s = Standby(source).start()
    with Load(source, seed=1):
        for _ in range(3):
            source.ctl('compaction', str(s.catch_up()), ok=False)
            s.ctl('standby', 'verify')


def test_verify_finds_what_the_resume_check_misses(t):
    """The restored source repeats the standby's newest revision exactly, but not the one before it."""
    source = Source(t, has_auth=False).create()
    source.ctl('snapshot', 'save', 'old.db')
    s = Standby(source, has_backup=True).start()
    source.ctl('put', 'a', 'old')
    source.ctl('put', 'b', 'same')
    s.catch_up()
    s.ctl('backup', 'wait')
    s.stop()
    restore_source(source)
    source.ctl('put', 'a', 'new')
    source.ctl('put', 'b', 'same')
    s.start().catch_up()
    out, _, rc = s.ctl('standby', 'verify', ok=False)
    assert rc == 1 and 'the standby differs: at revision 3' in out, out
    for command in (['get', 'wrong.db'], ['check']):
        assert 'wrong data' in ''.join(s.ctl('backup', *command, ok=False)[:2]), command
    s.stop()
    expect_condition(s.start(), 'standby_differs')
    assert s.ctl('get', 'a', ok=False)[2] == 1 and backup_findings(s)[1] == 1
    assert 'differs from its source' in s.ctl('standby', 'promote', ok=False)[1]

    source.ctl('put', 'a', 'again')
    source.ctl('compaction', str(s.catch_up()))
    s.ctl('standby', 'verify')
    expect_cleared(s, 'standby_differs')
    until('the backup is trusted again', lambda: s.ctl('backup', 'check', ok=False)[2] == 0)
    assert value_of(s.restore('latest').start(), 'a') == 'again'


@pytest.mark.nightly
def test_stale_users_are_reported(t):
    source = Source(t).create()
    s = Standby(source, has_backup=True).start()
    s.catch_up()
    obstacle = s.data_dir / 'member/snap/tmp.source'
    (obstacle / 'file').mkdir(parents=True)
    source.caller().add_user('alice')
    out, _, rc = s.ctl('standby', 'verify', ok=False)
    assert rc == 1 and 'users and roles: cannot write' in out, out
    expect_condition(s, 'standby_stale')
    until('the backup reports it', lambda: 'standby-stale' in backup_findings(s)[0])
    obstacle.rename(t.dir / 'obstacle')
    s.ctl('standby', 'verify')
    expect_cleared(s, 'standby_stale')
    assert 'alice' in s.ctl('user', 'list')[0] and not obstacle.exists()


@pytest.mark.nightly
def test_authentication_is_enabled_later(t):
    source = Source(t, has_auth=False).create()
    s = Standby(source, args=['--standby-user=root', '--standby-password=root']).start()
    s.catch_up()
    Client(source.members[0].plain_port).enable_auth()
    until('anonymous clients get no keys', lambda: 'serves no keys' in s.ctl('get', 'a', '--consistency=s', ok=False)[1])
    until('the standby has authentication', lambda: s.ctl('standby', 'verify', ok=False) and s.ctl('get', 'a', ok=False)[2] != 0 and
          json.loads(s.ctl('auth', 'status', '-w', 'json', ROOT_USER, ok=False)[0] or '{}').get('enabled'))
    until('it asks for a user', lambda: 'user name is empty' in s.ctl('get', 'a', ok=False)[1])


@pytest.mark.nightly
def test_many_leases_and_a_reused_id(t):
    source = Source(t, has_auth=False).create()
    caller = source.caller()
    s = Standby(source).start()
    s.catch_up()
    for ttl_s in (500, 700):
        caller.grant(ttl_s, 7)
        caller.put(b'lock', b'', lease=7)
        until('the TTL has arrived', lambda: granted_ttl(s, 7) == ttl_s)
        caller.call(LEASE + 'LeaseRevoke', ID=7)
    leases = {caller.grant(1000 + i): 1000 + i for i in range(1000)}
    s.ctl('standby', 'verify')
    assert sorted(s.ctl('lease', 'list')[0].split()) == sorted(source.ctl('lease', 'list')[0].split())
    assert all(granted_ttl(s, lease) == leases[lease] for lease in list(leases)[::111])


def test_verify_copies_other_users_at_the_same_auth_revision(t):
    source = Source(t, has_auth=False).create()
    source.ctl('put', 'a', '1')
    source.ctl('snapshot', 'save', 'old.db')
    source.ctl('role', 'add', 'undone')
    s = Standby(source).start()
    s.stop()
    restore_source(source)
    source.ctl('role', 'add', 'current')
    s.start().ctl('standby', 'verify')
    assert s.ctl('role', 'list')[0] == 'current\n'


@pytest.mark.nightly
def test_deleted_user_gets_no_keys_and_causes_no_snapshot(t):
    source = Source(t).create()
    source.caller().add_user('alice', ('READ', b'a', b'b'))
    lease = source.caller().grant(600)
    source.caller().put(b'a', b'', lease=lease)
    s = Standby(source, args=['--standby-snapshot-interval=1h', '--standby-verify-interval=1s']).start()
    t.processes.append(watch := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', '--user=alice:alice', 'watch', 'a', '--rev=1'],
                                                 stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
    assert watch.stdout.readline() == 'PUT\n'
    source.ctl('user', 'delete', 'alice')
    assert 'serves no keys' in watch.communicate(timeout=HANG_S)[0]
    source.cut()
    s.stop()
    s.start()
    for command in (['get', 'a', '--consistency=s'], ['watch', 'a'], ['snapshot', 'save', 'copy.db'], ['lease', 'timetolive', '--keys', f'{lease:x}']):
        assert 'serves no keys' in s.ctl(*command, ok=False)[1], command
    assert 'authentication setting are out of date' in s.ctl('standby', 'promote', '--force', input='no\n', ok=False)[1]
    source.cut(False)
    until('it has compared the users', lambda: 'standby verify' in s.status()['users_problem'])
    assert source.snapshots() == 1
    s.ctl('standby', 'verify')
    assert source.snapshots() == 2 and s.ctl('get', 'a')[0] == 'a\n\n' and s.ctl('user', 'list')[0] == 'root\n'


def test_ports_and_certificate(t):
    s = Standby(Source(t, has_auth=False).create()).start()

    def post(**headers):
        c = http.client.HTTPConnection('127.0.0.1', s.client_port, timeout=HANG_S)
        c.request('POST', '/v3/kv/range', '{"key": "YQ==", "serializable": true}', headers)
        return c.getresponse().status
    assert [post(), post(Origin=s.url), post(Origin='http://evil.example'), post(Origin='null'), post(Host='evil.example')] == [200, 200, 403, 403, 421]
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(('127.0.0.1', s.peer_port))
    s.stop()
    (cert := t.dir / 'own.crt').write_bytes((s.source.certs / 'server.crt').read_bytes())
    s.args += ['--cors=http://page.example:8080', '--host-whitelist=name.example', f'--standby-cert={cert}']
    s.start().catch_up()
    assert [post(Origin='http://page.example:8080'), post(Host='name.example'), post(Host='evil.example')] == [200, 200, 421]
    assert re.search(r'^cairn_\w*expir.*"standby"', s.get('/metrics')[1], re.M)
    cert.write_text('damaged')
    expect_condition(s, 'certificate_reload_rejected')


def test_verify_follows_the_majority_of_the_endpoints(t):
    """Two single members have the same cluster ID and the same last revision, but differ before it."""
    sources = [Source(t.part(name), has_auth=False) for name in 'ab']
    for source, value in zip(sources, 'ab'):
        source.members[0].args += ['--initial-advertise-peer-urls=https://127.0.0.1:1', '--initial-cluster=m1=https://127.0.0.1:1']
        source.create().ctl('put', 'a', value)
        source.ctl('put', 'b', 'same')
    same, other = (f'http://127.0.0.1:{source.members[0].plain_port}' for source in sources)
    s = Standby(sources[0]).start()
    for urls, text in (([same, same, 'http://127.0.0.1:1'], 'failed: http://127.0.0.1:1'), ([other, same, same], 'a member of the source is corrupt'),
                       ([same, other, other], 'the standby differs')):
        s.stop()
        s.args += [f'--standby-of={",".join(urls)}']
        out, _, rc = s.start().ctl('standby', 'verify', ok=False)
        assert rc == 1 and text in out and (s.get('/readyz')[0] == 200) == (urls.count(same) == 2), out
