# SPDX-License-Identifier: Apache-2.0
"""Tests --audit-log. Each write and each rejected request produces one line with the user, source address, key,
result and revision. The log contains no secrets, and only its owner can read it.
"""
import base64
import gzip
import json
import os
import signal
import stat
import subprocess
import urllib.request

import h2raw
from accounts import ALICE, ROOT, audited, lines, populate
from api import KV, LOCK, encode, op_put, op_range, op_txn, pb, tree
from api import txn as txn_of
from cairn_test import HANG_S, until
from cluster import Cluster
from conditions import expect_cleared, expect_condition
from grpc_client import Client, user


def test_writes_are_logged_without_values(t):
    s = audited(t)
    s.ctl('put', '/a', 'the-value')
    s.ctl('put', 'b"\\\n\xff', 'the-value')
    s.ctl('get', '/a')
    s.ctl('txn', input='mod("/a") > "0"\n\nput /a the-value\ndel /b\n\nget /c\n\n')
    s.ctl('del', '/a', '--prefix')
    lease = s.ctl('lease', 'grant', '1000')[0].split()[1]
    s.ctl('lease', 'revoke', lease)
    s.ctl('compaction', '99', ok=False)
    r = urllib.request.Request(f'{s.url}/v3/kv/put', b'{"key": "anNvbg==", "value": "dGhlLXZhbHVl"}')
    urllib.request.urlopen(r, timeout=HANG_S).close()
    s.stop()
    put = lines(s, op='KV/Put')
    assert [x['key'] for x in put] == ['/a', 'b"\\\\\\x0a\\xc3\\xbf', 'json'], put
    assert put[0]['result'] == 'OK' and put[0]['revision'] == 2 and put[0]['member'] == 'default', put
    assert put[0]['from'].startswith('127.0.0.1:') and put[0]['user'] == '' and put[0]['ts'].endswith('Z'), put
    txn, = lines(s, op='KV/Txn')
    assert txn['then'] == [{'put': '/a'}, {'delete': '/b'}] and txn['else'] == [{'range': '/c'}], txn
    assert txn['branch'] == 'then' and txn['revision'] == 4, txn
    assert lines(s, op='KV/DeleteRange', key='/a', end='/b', result='OK'), lines(s)
    assert lines(s, op='Lease/LeaseRevoke', lease=lease), (lease, lines(s))
    refused, = lines(s, op='KV/Compact')
    assert refused['result'] == 'OutOfRange' and 'future revision' in refused['error'] and refused['compact'] == 99, refused
    assert not lines(s, op='KV/Range') and 'the-value' not in s.audit.read_text()
    assert stat.S_IMODE(s.audit.stat().st_mode) == 0o600


def test_doctor_without_a_backup_is_not_logged(t):
    s = audited(t)
    assert json.loads(s.ctl('doctor', '-w', 'json', ok=False)[0])['members'] == 1
    s.ctl('put', 'a', '1')
    s.stop()
    assert [x['op'] for x in lines(s)] == ['KV/Put'], lines(s)


def test_users_are_logged_without_passwords(t):
    s = audited(t, '--audit-log-reads')
    populate(s.ctl)
    s.ctl('put', 'a', 'v', *ALICE)
    s.ctl('put', 'z', 'v', *ALICE, ok=False)
    s.ctl('get', 'c', *ALICE, ok=False)
    s.ctl('get', 'a', 'b', *ALICE)
    s.ctl('put', 'a', 'v', '--user', 'alice:wrong-password', ok=False)
    s.ctl('watch', 'c', *ALICE, ok=False)
    s.ctl('user', 'delete', 'alice', *ROOT)
    s.stop()
    assert lines(s, op='KV/Put', user='alice', key='a', result='OK'), lines(s)
    assert lines(s, op='KV/Put', user='alice', key='z', result='PermissionDenied'), lines(s)
    assert lines(s, op='KV/Range', user='alice', key='c', result='PermissionDenied'), lines(s)
    assert lines(s, op='KV/Range', user='alice', key='a', end='b', result='OK'), lines(s)
    assert lines(s, op='Watch/Watch', user='alice', key='c', result='Canceled'), lines(s)
    login, = [x for x in lines(s, op='Auth/Authenticate', login='alice') if x['result'] != 'OK']
    assert 'authentication failed' in login['error'], login
    assert lines(s, op='Auth/UserDelete', user='root', name='alice', result='OK'), lines(s)
    text = s.audit.read_text()
    assert not any(x in text for x in ('apw', 'rpw', 'wrong-password')), text


def test_the_target_of_a_request_does_not_replace_the_member(t):
    s = audited(t)
    added = s.json('member', 'add', 'new', '--learner', '--peer-urls=http://127.0.0.1:1')['member']['ID']
    s.ctl('member', 'remove', f'{added:x}')
    s.stop()
    line, = lines(s, op='Cluster/MemberRemove')
    assert (line['member'], line.get('target')) == ('default', f'{added:x}'), line


def test_only_the_serving_member_logs_a_request(t):
    c = Cluster(t)
    for m in c.members:
        m.audit = t.dir / f'{m.name}.log'
        m.args += ['--audit-log', str(m.audit)]
    c.start()
    follower = next(m for m in c.members if m is not c.leader())
    follower.ctl('put', '/by/a/follower', 'v')
    for m in c.members:
        m.stop()
    assert [len(lines(m, key='/by/a/follower')) for m in c.members] == [int(m is follower) for m in c.members]


def test_symlink_is_rejected_and_full_file_is_rotated(t):
    """A symbolic link as the log path fails startup. A full file is rotated."""
    target = t.dir / 'target'
    target.write_text('')
    link = t.dir / 'link'
    os.symlink(target, link)
    s = t.server(name='linked', args=['--audit-log', str(link)]).start(wait=False)
    assert s.process.wait(HANG_S) == 1 and 'it is a symbolic link; specify the file itself' in s.log(), s.log()
    assert target.read_text() == ''
    s = audited(t, '--audit-log-size=1', '--audit-log-files=2', name='small')  # the minimum size is 1 MiB
    t.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', s.endpoint, '--op', 'put', '--count', '20000'])
    until('three files', lambda: len(list(s.audit.parent.glob('small-audit*'))) == 3)
    s.stop()
    files = sorted(s.audit.parent.glob('small-audit*'))
    assert all(f.stat().st_size <= 1 << 20 and stat.S_IMODE(f.stat().st_mode) == 0o600 for f in files), files


def metric(s, name):
    return float(next(x for x in s.get('/metrics')[1].splitlines() if x.startswith(name + '{')).split()[-1])


def test_every_operation_of_a_txn_is_recorded(t):
    s = audited(t, '--max-txn-ops=5000')
    keys = [f'/{"k" * 200}{i}' for i in range(2000)]
    puts = [op_put(k.encode(), b'v') for k in keys]
    Client(s.client_port).call(KV + 'Txn', success=[*puts[:1000], op_txn(txn_of(success=puts[1000:]))])
    s.stop()
    txn, = lines(s, op='KV/Txn', result='OK', revision=2, branch='then')
    assert [op['put'] for op in txn['then'][:-1] + txn['then'][-1]['then']] == keys


def test_abandoned_writes_are_recorded_with_their_revision(t):
    """The leader accepts writes while it has no quorum, and applies them after their clients have given up."""
    c = Cluster(t, args=['--election-timeout=3000'])
    for m in c.members:
        m.audit = t.dir / f'{m.name}.log'
        m.args += ['--audit-log', str(m.audit)]
    leader = c.start().leader()
    followers = [m for m in c.members if m is not leader]
    for m in followers:
        m.process.send_signal(signal.SIGSTOP)
    resets, closes = (h2raw.Peer(leader.client_port) for _ in range(2))
    stream = resets.call(pb.PutRequest(key=b'reset', value=b'v'), KV + 'Put')
    closes.call(txn_of(success=[op_put(b'closed', b'v')]), KV + 'Txn')
    until('both are proposed', lambda: 'etcd_server_proposals_pending 2' in leader.get('/metrics')[1])
    resets.reset(stream)
    closes.s.close()
    until('two lines without a result', lambda: len(lines(leader, result='Unknown')) == 2)
    for m in followers:
        m.process.send_signal(signal.SIGCONT)
    until('two results', lambda: len(lines(leader, result='OK', client_result='Canceled')) == 2)
    for key, want in (('reset', {'key': 'reset'}), ('closed', {'then': [{'put': 'closed'}]})):
        unknown, applied = lines(leader, **want)
        assert applied['revision'] == c.json('get', key)['kvs'][0]['mod_revision'], applied
        assert applied['request_id'] == unknown['request_id'], (unknown, applied)
    assert lines(leader, op='KV/Txn', branch='then'), lines(leader)


def test_reset_writes_are_logged_as_applied_exactly_if_they_were(t):
    s = audited(t)
    peer = h2raw.Peer(s.client_port)
    for i in range(100):
        stream = peer.call(pb.PutRequest(key=b'/k%d' % i, value=b'v'), KV + 'Put')
        if i % 2:
            s.get('/version')  # lets the write reach Raft first
        peer.reset(stream)
    peer.request(KV + 'Put', pb.PutRequest(key=b'last', value=b'v'))
    stored = {base64.b64decode(kv['key']).decode(): kv['mod_revision'] for kv in s.json('get', '/k', '--prefix')['kvs']}
    s.stop()
    assert {x['key']: x['revision'] for x in lines(s, op='KV/Put', result='OK') if x['key'] != 'last'} == stored


def test_abandoned_lock_is_not_logged_as_acquired(t):
    s = audited(t)
    holder, waiter = (h2raw.Peer(s.client_port) for _ in range(2))
    holder.request(LOCK + 'Lock', pb.LockRequest(name=b'lock'))
    waiter.call(pb.LockRequest(name=b'lock'), LOCK + 'Lock')
    until('the second client waits', lambda: s.json('get', 'lock', '--prefix')['count'] == 2)
    waiter.s.close()
    until('the audit line', lambda: len(lines(s, op='Lock/Lock')) == 2)
    assert [(x['result'], x['revision']) for x in lines(s, op='Lock/Lock')] == [('OK', 2), ('Canceled', 3)], lines(s)


def test_rejected_requests_cannot_rotate_the_log_away(t):
    s = audited(t, '--audit-log-size=1', '--audit-log-files=1', '--audit-log-reads')
    populate(s.ctl)
    s.ctl('put', 'a', 'v', *ALICE)
    body = gzip.compress(encode(txn_of(success=[op_put(b'\xff' * 255 + bytes([i]), b'v') for i in range(32)])))
    peer = h2raw.Peer(s.client_port)
    for _ in range(300):
        stream = peer.open(headers=h2raw.request(KV + 'Txn', ('grpc-encoding', 'gzip')))
        peer.send(h2raw.frame(h2raw.DATA, h2raw.END_STREAM, stream, h2raw.message(body, compressed=1)))
        peer.answer(stream)
        peer.answer(peer.call(b'', '/grpc.health.v1.Health/Check'))
    s.ctl('put', 'z', 'v', *ALICE, ok=False)
    s.ctl('put', 'a', 'w', *ALICE)
    suppressed = metric(s, 'cairn_audit_suppressed_lines_total')
    s.stop()
    assert len(lines(s, op='KV/Put', user='alice', key='a', result='OK')) == 2
    assert lines(s, op='KV/Put', user='alice', key='z', result='PermissionDenied'), 'another client has its own limit'
    assert suppressed == sum(x['suppressed'] for x in lines(s, client='127.0.0.1')) >= 300
    assert len(lines(s, op='KV/Txn')) + len(lines(s, op='Health/Check')) + suppressed == 600


def test_external_rotation(t):
    s = audited(t)
    for i, rotate in enumerate((lambda: s.audit.rename(t.dir / 'renamed'), s.audit.unlink, lambda: os.truncate(s.audit, 0))):
        rotate()
        s.ctl('put', f'k{i}', 'v')
        until(f'k{i} is in the file', lambda: s.audit.exists() and lines(s, key=f'k{i}'))
    s.audit.unlink()
    s.process.send_signal(signal.SIGHUP)
    until('a new file', s.audit.exists)
    assert metric(s, 'cairn_audit_lost_lines_total') == 0


def test_unwritable_file_drops_counts_and_reports(t):
    s = audited(t)
    (t.dir / 'link').symlink_to(t.dir / 'elsewhere')
    (t.dir / 'link').rename(s.audit)
    for i in range(3):
        s.ctl('put', f'k{i}', 'v')
    until('the lines are counted', lambda: metric(s, 'cairn_audit_lost_lines_total') == 3)
    assert 'cannot write the audit log' in s.log() and not (t.dir / 'elsewhere').exists(), s.log()
    expect_condition(s, 'audit_log_failing')
    s.audit.unlink()
    until('the file records the loss', lambda: s.audit.exists() and lines(s, lost=3))
    expect_cleared(s, 'audit_log_failing')


def test_standard_output(t):
    """A stalled reader causes dropped lines but does not block requests."""
    s = t.server(args=['--audit-log=-'])
    with open(s.log_path, 'wb') as log:
        s.process = subprocess.Popen(s.command(), stdout=subprocess.PIPE, stderr=log, cwd=t.dir)
    t.processes.append(s.process)
    s.wait_ready().ctl('put', '/a', 'v')
    assert not (t.dir / '-').exists()
    assert json.loads(s.process.stdout.readline())['key'] == '/a'
    peer = h2raw.Peer(s.client_port)
    large = txn_of(success=[op_put(b'\xff' * 255 + bytes([i]), b'v') for i in range(128)])
    for _ in range(120):  # 160 KiB per line
        peer.request(KV + 'Txn', large)
    until('dropped lines are counted', lambda: metric(s, 'cairn_audit_lost_lines_total') > 0)
    assert s.stop() in (0, -signal.SIGTERM)


def test_long_lines_do_not_displace_other_lines(t):
    """Standard output is not read until all requests are done, so the queue is full."""
    s = t.server(args=['--audit-log=-'])
    with open(s.log_path, 'wb') as log:
        s.process = subprocess.Popen(s.command(), stdout=subprocess.PIPE, stderr=log, cwd=t.dir)
    t.processes.append(s.process)
    c = Client(s.wait_ready().client_port)
    padded = txn_of(success=[op_put(b'pad', b'v')], failure=tree(op_range(b'\x01' * 256), 50, 70))
    for _ in range(6):  # 4.3 MiB per line
        assert c.outcome(KV + 'Txn', padded)[0] == 0
    c.put(b'target', b'v')
    got = []
    while not got or not {'key', 'lost'} & got[-1].keys():
        got.append(json.loads(s.process.stdout.readline()))
    assert [x.get('revision') for x in got] == list(range(2, 9)) and got[-1]['key'] == 'target'
    assert [got[-2][k] for k in ('result', 'branch', 'puts', 'ranges')] == ['OK', 'then', 1, 3500], got[-2]


def test_txns_without_permissions(t):
    """A large anonymous Txn is not decoded.  One without keys needs no permission, but reaches the WAL."""
    s = audited(t)
    anonymous = Client(s.client_port)
    anonymous.add_user('nobody')
    anonymous.enable_auth()
    empty = txn_of(success=tree(op_txn(txn_of()), 40, 40, 40))
    assert anonymous.outcome(KV + 'Txn', empty)[0] == 3
    assert user(s.client_port, 'nobody').outcome(KV + 'Txn', empty)[0] == 0
    s.stop()
    rejected, applied = lines(s, op='KV/Txn')
    assert rejected['request_bytes'] == empty.ByteSize() and 'omitted_bytes' not in rejected, rejected
    assert (applied['user'], applied['result']) == ('nobody', 'OK') and 'omitted_bytes' in applied, applied


def test_large_txn_that_is_accepted_after_its_arrival(t):
    """A follower receives an anonymous Txn, usually before it learns that authentication was disabled."""
    c = Cluster(t, args=['--bcrypt-cost=4'])
    for m in c.members:
        m.audit = t.dir / f'{m.name}.log'
        m.args += ['--audit-log', str(m.audit)]
    leader = c.start().leader()
    follower = next(m for m in c.members if m is not leader)
    anonymous = Client(follower.client_port)
    anonymous.enable_auth()
    root = user(leader.client_port, 'root')
    follower.process.send_signal(signal.SIGSTOP)
    root.call('/etcdserverpb.Auth/AuthDisable')
    stream = anonymous.start(KV + 'Txn', txn_of(success=[op_put(b'late', b'v' * 100_000)]))
    follower.process.send_signal(signal.SIGCONT)
    stream.result()
    until('the audit line', lambda: lines(follower, result='OK', revision=2, then=[{'put': 'late'}]))
