# SPDX-License-Identifier: Apache-2.0
"""Rows 1 to 11, 14 and 16 of peer-protocol 7, which run in sequence on a shared cluster.

A row is a function that takes a running cluster and leaves all members running and consistent. Its docstring is
printed with its result. `report` adds an informational line to that output.
"""
import os
import re
import time

import peer_requests
from cairn_test import Skip, until
from mixed import MixedMember, under_load

STORM_S = float(os.environ.get('MIXED_STORM_S', '3'))


def report(text):
    print(f'    {text}')


def kinds(c):
    """Returns the server kinds in the cluster. Rows use each of them as the leader."""
    return [k for k in ('etcd', 'cairn') if c.of(k)]


def row_1_ids(c):
    """Cluster and member IDs are equal, and /members is byte-identical."""
    want = c.listed()
    for m in c.members:
        header = c.json('member', 'list', members=[m])['header']
        assert header['member_id'] == c.id(m), (m.name, header)
        assert f'{c.id(m):x}' in m.log(), m.name
        assert f'{header["cluster_id"]:x}' in m.log(), m.name
        assert sorted(c.listed(m), key=str) == sorted(want, key=str), m.name
    c.peer_members()


def row_2_status(c):
    """All members report the same leader, term and index."""
    c.applied()
    s = c.status()
    for field in ('leader', 'raftTerm', 'raftIndex', 'raftAppliedIndex'):
        assert len({x[field] for x in s.values()}) == 1, (field, s)
    table = c.ctl('endpoint', 'status', '-w', 'table', ctl=c.etcdctl)[0]
    assert len(re.findall(r'[|│] +true [|│] +false [|│]', table)) == 1, table


def nested_txn(c, m):
    c.tool(m, 'nested', '-name', m.name)
    assert c.get(m, '/ops/in') == m.name


def operations(c, m):
    c.put(m, '/ops/a', m.name)
    for i in range(5):
        c.put(m, f'/ops/b{i}', 'x' * i)
    nested_txn(c, m)
    got = c.ctl('get', '/ops/', '--prefix', '--keys-only', members=[m])[0].split()
    assert '/ops/b4' in got, got
    assert c.ctl('del', '/ops/b1', '/ops/b3', members=[m])[0] == '2\n'
    rev = c.json('get', '/ops/a', members=[m])['header']['revision']
    c.ctl('compact', str(rev - 3), members=[m])
    err = c.ctl('get', '/ops/a', f'--rev={rev - 4}', members=[m], ok=False)[1]
    assert 'required revision has been compacted' in err, err


def leases(c, m):
    """Exercises leases through member `m`, which forwards renewals and TTL queries to the leader."""
    def run(*args, **kw):
        return c.ctl(*args, ctl=c.etcdctl, members=[m], **kw)[0]

    lease = run('lease', 'grant', '600').split()[1]
    run('put', f'/leased/{m.name}', 'v', f'--lease={lease}')
    assert c.json('get', f'/leased/{m.name}')['kvs'][0]['lease'] == int(lease, 16)
    assert f'/leased/{m.name}' in run('lease', 'timetolive', lease, '--keys')
    assert 'keepalived with TTL(600)' in run('lease', 'keep-alive', '--once', lease)
    assert 'revoked' in run('lease', 'revoke', lease)
    assert run('get', f'/leased/{m.name}') == ''
    kept = run('lease', 'grant', '900').split()[1]
    run('put', f'/kept/{m.name}', 'v', f'--lease={kept}')
    short = run('lease', 'grant', '2').split()[1]
    run('put', f'/leased/{m.name}', 'v', f'--lease={short}')
    until('expiry', lambda: run('get', f'/leased/{m.name}') == '')


def row_3_operations(c):
    """Put, range, nested txn, delete and compact work through each endpoint, with either leader."""
    for kind in kinds(c):
        c.lead(kind)
        for m in c.members:
            operations(c, m)
        c.assert_consistent()


def row_3_leases(c):
    """Lease grant, attach, TTL, renewal, revoke and expiry work through each endpoint, with an etcd leader."""
    c.lead('etcd')
    for m in c.members:
        leases(c, m)
    c.assert_consistent()


def row_3_leases_led_by_cairn(c):
    """Lease grant, attach, TTL, renewal, revoke and expiry work through each endpoint, with a Cairn leader."""
    c.lead('cairn')
    for m in c.members:
        leases(c, m)
    c.assert_consistent()


def row_4_reads(c):
    """Linearizable reads see writes made through other members, also when the leader is paused."""
    for kind in kinds(c):
        lead = c.lead(kind)
        for i, m in enumerate(c.members):
            c.put(m, '/read', f'{kind}{i}')
            for r in c.members:
                assert c.get(r, '/read') == f'{kind}{i}', (kind, m.name, r.name)
        others = [m for m in c.members if m is not lead]
        lead.pause()
        try:
            started = time.monotonic()
            until('a write without the leader', lambda: c.ctl(
                '--command-timeout=2s', 'put', '/read', kind + 'paused', members=others[:1], ok=False)[2] == 0)
            report(f'written {time.monotonic() - started:.1f} s after {kind} leader was stopped')
            for r in others:
                assert c.get(r, '/read') == kind + 'paused'
            time.sleep(max(0.0, 3 - (time.monotonic() - started)))
        finally:
            lead.resume()
        assert until('a read of the old leader', lambda: c.ctl(
            '--command-timeout=2s', 'get', '/read', '--print-value-only', members=[lead],
            ok=False)[0].strip()) == kind + 'paused'
        c.wait()


def stream_resets(m):
    return m.log().count('lost TCP streaming connection')


def row_5_writers(c):
    """40 writers spread over all endpoints cause no peer stream resets, with either leader."""
    for kind in kinds(c):
        c.lead(kind)
        before = [stream_resets(m) for m in c.members]
        with under_load(c.storm(clients=40, pin=True), report) as load:
            time.sleep(STORM_S)
        assert [stream_resets(m) for m in c.members] == before, kind
        c.assert_consistent()
    del load


def row_6_kill(c):
    """No write is lost when each member, and a leader of each kind, is killed under load."""
    with under_load(c.storm(), report):
        for m in c.members:
            m.kill()
            time.sleep(0.3)
            m.start()
            c.wait()
        for kind in kinds(c):
            lead = c.lead(kind)
            lead.kill()
            started = time.monotonic()
            rest = [m for m in c.members if m is not lead]
            until('a new leader', lambda: c.ctl('--command-timeout=1s', 'put', '/led', kind, members=rest,
                                                   ok=False)[2] == 0)
            report(f'written {time.monotonic() - started:.1f} s after {kind} leader was killed')
            lead.start()
            c.wait()
    c.assert_consistent()


RECEIVED = 'received and saved database snapshot'


def catch_up_by_snapshot(c, m, count=6 * 50):
    """Stops `m` during `count` entries, so that it needs a snapshot to catch up."""
    m.stop()
    c.put_many(count, [x for x in c.members if x is not m][0])
    m.start()
    c.wait()
    c.assert_consistent()
    assert re.search('database snapshot', m.new_log()), m.new_log()[-3000:]


def populate_buckets(c):
    """Adds a lease and a removed member, so that the snapshot also carries those buckets."""
    e = c.of('etcd')
    if e:
        c.ctl('lease', 'grant', '5000', ctl=c.etcdctl, members=e[:1])
    added = c.add('gone', learner=True)
    c.change_membership('member', 'remove', f'{[x["ID"] for x in c.listed() if added.peer_url in x["peerURLs"]][0]:x}')


def row_7_snapshot_to_cairn(c):
    """A lagging Cairn member installs a snapshot from etcd and restarts from it."""
    c.lead('etcd')
    populate_buckets(c)
    m = c.of('cairn')[0]
    catch_up_by_snapshot(c, m)
    m.kill()
    m.start()
    c.wait()
    c.assert_consistent()


def row_8_snapshot_from_cairn(c):
    """A lagging etcd member installs a snapshot from Cairn, restarts from it and becomes leader."""
    c.lead('cairn')
    populate_buckets(c)
    m = c.of('etcd')[0]
    catch_up_by_snapshot(c, m)
    assert len(c.listed(m)) == len(c.members)
    m.kill()
    m.start()
    c.wait()
    c.lead(m)
    for x in c.members:
        operations(c, x)
    c.assert_consistent()


def check_member_lifecycle(c, lead, via, is_cairn):
    """Adds, starts, promotes, updates and removes a learner. All requests go through `via`."""
    c.lead(lead)
    m = c.add(f'x{len(list(c.t.dir.iterdir()))}', is_cairn, learner=True, via=via)
    c.assert_rejected(via, 'too many learner members in cluster', 'member', 'add', 'y', '--learner',
                      '--peer-urls=http://127.0.0.1:9')
    c.assert_rejected(via, 'Peer URLs already exists', 'member', 'add', 'y', f'--peer-urls={c.members[0].peer_url}')
    c.members.append(m)
    number = f'{c.id(m):x}'
    m.start()
    until('promotion', lambda: c.ctl('member', 'promote', number, members=[via], ok=False)[2] == 0)
    c.wait()
    c.ctl('member', 'update', number, f'--peer-urls={m.peer_url},http://127.0.0.1:9', members=[via])
    c.ctl('member', 'update', number, f'--peer-urls={m.peer_url}', members=[via])
    c.put(m, '/by-the-new', m.name)
    c.assert_consistent()
    c.leave(m, via=via)
    m.wait_exit()
    c.assert_consistent()


def row_9_membership(c):
    """Add learner, promote, update, remove and rejections, with leader, proposer and target of either kind."""
    for lead in kinds(c):
        for via in kinds(c):
            check_member_lifecycle(c, lead, c.of(via)[0], lead == via)
    m = c.of('cairn')[0]
    m.stop()
    m.start()
    c.wait([m])
    c.assert_rejected(m, 'unhealthy cluster', 'member', 'add', 'y', '--peer-urls=http://127.0.0.1:9', ctl='etcdctl')


def assert_exits_after_removal(c, m):
    code = m.wait_exit()
    assert 'permanently removed' in m.log() or 'server has been stopped' in m.log() or code == 0, (
        code, m.log()[-2000:])


def row_10_removal(c):
    """A removed member exits, whether it is running or is restarted after its removal (HTTP 410)."""
    for lead, is_cairn in (('etcd', True), ('cairn', False)):
        m = MixedMember(c, f'r{len(list(c.t.dir.iterdir()))}', is_cairn)
        c.join(m)
        c.lead(lead)
        c.leave(m)
        assert_exits_after_removal(c, m)
        again = MixedMember(c, f'r{len(list(c.t.dir.iterdir()))}', is_cairn)
        c.join(again)
        c.lead(lead)
        again.stop()
        c.leave(again)
        again.start()
        assert_exits_after_removal(c, again)
        c.assert_consistent()


def row_11_wrong_member_list(c):
    """Both servers exit with code 1 when they join with a wrong member list."""
    for is_cairn in (False, True):
        m = MixedMember(c, f'w{is_cairn}', is_cairn)
        m.initial = ('existing', f'{m.name}={m.peer_url},{c.members[0].name}={c.members[0].peer_url}')
        m.start()
        assert m.wait_exit() == 1, m.log()[-2000:]
        assert 'member count is unequal' in m.log(), m.log()[-2000:]


def row_14_no_space(c):
    """Reaching the quota raises NOSPACE, deletes still work, and the alarm can be disarmed."""
    before = [m for m in c.members]
    for m in before:
        m.args = ['--quota-backend-bytes=16777216']
        m.stop()
        m.start()
        c.wait()
    big = 'x' * 1100000  # more than Cairn's reserve
    out = None
    for i in range(40):
        out = c.ctl('put', f'/big/{i:02}', ok=False, input=big)
        if out[2] != 0:
            break
    assert 'database space exceeded' in out[1], out
    until('alarm', lambda: 'NOSPACE' in c.ctl('alarm', 'list')[0])
    for m in before:
        err = c.ctl('put', 'k', 'v', members=[m], ok=False)[1]
        assert 'database space exceeded' in err, (m.name, err)
    assert int(c.ctl('del', '/big/', '--prefix', members=[c.of('cairn')[0]])[0]) > 5
    c.applied()
    rev = c.json('get', 'k')['header']['revision']
    c.ctl('compact', '--physical', str(rev))
    for m in before:
        c.ctl('defrag', members=[m])
    c.ctl('alarm', 'disarm', members=[c.of('etcd')[0]])
    assert c.ctl('alarm', 'list')[0] == ''
    for m in before:
        c.put(m, 'k', m.name)
    c.assert_consistent()


def row_14_alarm_clears_automatically(c):
    """Only Cairn reaches its quota: etcd members obey the alarm, which clears by itself once space is free."""
    def restart_with_quota(cairn_bytes):
        for m in c.members:
            m.args = [f'--quota-backend-bytes={cairn_bytes if m.is_cairn else 1 << 30}']
            m.stop()
            m.start()
            # not c.wait(): a member at its quota reports that it is unhealthy
            until('a linearizable read', lambda m=m: c.ctl('get', 'k', members=[m], ok=False)[2] == 0)

    restart_with_quota(80 << 20)
    cairn, big = c.of('cairn')[0], 'x' * 1000000

    def until_refused(name, most):
        for i in range(most):
            out = c.ctl('put', name(i), members=[cairn], ok=False, input=big)
            if out[2] != 0:
                assert 'database space exceeded' in out[1], out
                return
        raise AssertionError('no write was rejected')

    until_refused(lambda i: f'/big/{i:02}', 100)
    assert c.ctl('alarm', 'list')[0] == ''  # no alarm yet: writes that do not grow the data are still accepted
    restart_with_quota(64 << 20)  # Cairn rejects growth, so writes alone do not use up its reserve
    until_refused(lambda i: '/big/00', 1)
    until('alarm', lambda: 'NOSPACE' in c.ctl('alarm', 'list')[0])
    for m in c.members:
        err = c.ctl('put', 'k', 'v', members=[m], ok=False)[1]
        assert 'database space exceeded' in err, (m.name, err)
    assert int(c.ctl('del', '/big/', '--prefix', members=[cairn])[0]) > 50
    c.applied()
    c.ctl('compact', '--physical', str(c.json('get', 'k')['header']['revision']))
    for m in c.members:
        until('no alarm', lambda m=m: c.ctl('alarm', 'list', members=[m])[0] == '')
    for m in c.members:
        c.put(m, 'k', m.name)
    c.assert_consistent()


def row_16_rejections(c):
    """Followers of both kinds reject the requests of peer-protocol 2.4 with equal status, headers and body."""
    if c.certs:
        raise Skip('compared over plain sockets')
    e, ours = c.of('etcd')[0], c.of('cairn')[0]
    c.lead(c.of('etcd')[1])  # a leader responds differently to lease requests
    cluster = c.json('member', 'list')['header']['cluster_id']
    peer_requests.compare_rejections(cluster, [(e.peer_port, c.id(e)), (ours.peer_port, c.id(ours))])
