"""Tests --auto-compaction-*: the leader compacts automatically and logs the same lines as etcd."""
import json
import time

from cairn_test import until
from cluster import Cluster


def lines(log, text):
    return [line for line in map(json.loads, log.splitlines()) if text in line['msg']]


def is_compacted(ctl, rev):
    return 'required revision has been compacted' in ctl('get', 'k', f'--rev={rev}', ok=False)[1]


def test_periodic(t):
    s = t.server(args=['--auto-compaction-mode=periodic', '--auto-compaction-retention=2s']).start()
    for i in range(5):
        s.ctl('put', 'k', str(i))
    until('revision 5 is compacted', lambda: is_compacted(s.ctl, 5))
    assert s.ctl('get', 'k', '--print-value-only')[0] == '4\n'
    start = lines(s.log(), 'starting an etcd server')[0]
    assert start['auto-compaction-retention'] == start['auto-compaction-interval'] == '2s', start
    assert start['auto-compaction-mode'] == 'periodic'
    # The first compaction runs one period after startup, at about revision 1. Later ones use newer revisions.
    until('the compaction is logged', lambda: lines(s.log(), 'completed auto periodic compaction'))
    first = lines(s.log(), 'auto periodic compaction')[:2]
    assert [x['msg'].split()[0] for x in first] == ['starting', 'completed'], first
    assert all(x['compact-period'] == '2s' and x['revision'] >= 1 for x in first) and 'took' in first[1], first
    count = len(lines(s.log(), 'completed auto periodic compaction'))
    time.sleep(3)  # without writes, no further compaction runs
    assert len(lines(s.log(), 'completed auto periodic compaction')) <= count + 1


def test_only_the_leader_compacts(t):
    c = Cluster(t, args=['--auto-compaction-retention=1s']).start()
    for i in range(5):
        c.ctl('put', 'k', str(i))
    until('revision 5 is compacted', lambda: is_compacted(c.ctl, 5))
    leader = c.leader()
    others = [m for m in c.members if m is not leader]
    assert lines(leader.log(), 'completed auto periodic compaction')
    assert not any(lines(m.log(), 'auto periodic compaction') for m in others)
    leader.kill()
    c.wait(others)
    for i in range(5):
        c.ctl('put', 'k', str(i), members=others)
    rev = c.json('get', 'k', members=others)['header']['revision']
    until('the new leader compacts', lambda: is_compacted(lambda *a, **kw: c.ctl(*a, members=others, **kw), rev - 1))
    leader.start()
    c.wait()
    # For a compacted revision, running members return the hash from before the compaction and restarted members the
    # one from after it, as in etcd. So compare at a new revision.
    for i in range(50):
        c.ctl('put', 'k', f'new {i}')
        h = c.hashes()
        if len({compact_rev for _, compact_rev in h}) == 1:
            break
    assert len(set(h)) == 1, h


def test_revision_mode(t):
    """The five-minute period is too long for a test, so this checks only startup and the logged settings."""
    s = t.server(args=['--auto-compaction-mode=revision', '--auto-compaction-retention=1000']).start()
    start = lines(s.log(), 'starting an etcd server')[0]
    assert start['auto-compaction-mode'] == 'revision' and start['auto-compaction-retention'] == '1µs', start
    assert s.ctl('put', 'k', 'v')[0] == 'OK\n'
