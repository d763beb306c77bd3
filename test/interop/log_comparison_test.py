"""Runs the same scenarios with etcd 3.7 and with Cairn under the name etcd, and compares their logs.

If both log a message, Cairn's line must have etcd's level, logger, field names and value formats. It may have more
fields. The messages that scripts wait for must be in both logs. docs/reference/log.md describes the rule.
"""
import concurrent.futures
import json
import re

import pytest

from cairn_test import HANG_S, until
from cluster import Cluster, Member

pytestmark = pytest.mark.ci

# {(message, field): reason}. An entry that no longer matches a difference fails the test.
EXCEPTIONS = {
    ('resolved URL Host', 'url'): 'the resolver receives only the host and port, which the field `host` has',
}

# Texts that scripts and test harnesses search for, by scenario. docs/reference/log.md names their users.
BOOTSTRAP = ['ready to serve client requests', '"status":"SERVING"', 'serving client traffic insecurely',
             'published local member to cluster through raft', 'enabled capabilities for version',
             'set initial cluster version', 'now serving peer/client/metrics', 'became leader at term', 'elected leader']
MEMBERSHIP = ['established TCP streaming connection with remote peer', '"added member"', '"promote member"',
              '"updated member"', '"removed member"', 'the member has been permanently removed from the cluster',
              'received and saved database snapshot', 'leadership transfer finished', 'closed etcd server',
              'finished scheduled compaction', 'rejecting member add request']
CLUSTER_MISMATCH = ['"error":"cluster ID mismatch"', '"request cluster ID mismatch"']
MEMBER_MISMATCH = 'ignored streaming request; ID mismatch'
FATAL = '"level":"fatal"'

# The first match is the format of a string. etcd's other strings are free text.
FORMATS = {
    'ID': r'[0-9a-f]{12,16}|0',
    'duration': r'([\d.]+(ns|µs|ms|s|m|h))+',
    'size': r'[\d.]+ [kMG]?B',
    'minor version': r'\d\.\d',
    'version': r'\d\.\d\.\d+',
    'URL': r'https?://[^\s,]+',
    'address': r'[\d.]+:\d+',
    'time': r'\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d{4})',
    'path': r'/\S+',
    'attributes': r'\{Name:\S+ ClientURLs:\[.*\]\}',
    'member': r'\{ID:[0-9a-f]+ RaftAttributes:\{PeerURLs:\[.*\] IsLearner:\w+\} Attributes:\{Name: ClientURLs:\[\]\}\}',
    'peer failure': r'failed to \w+ [0-9a-f]+ on .* \(.*\)',
}


def format_of(value):
    if isinstance(value, str):
        return next((name for name, pattern in FORMATS.items() if re.fullmatch(pattern, value)), 'text')
    return 'number' if type(value) in (int, float) else type(value).__name__


def parse(log):
    """Returns {message: [line]}. The numbers and IDs in Raft's messages are masked."""
    lines = {}
    for text in log.splitlines():
        if text.startswith('{'):  # a Go panic is plain text
            line = json.loads(text)
            message = re.sub(r'\b[0-9a-f]+\b', 'N', line['msg']) if line.get('logger') == 'raft' else line['msg']
            lines.setdefault(message, []).append(line)
    return lines


def differing_fields(etcd, cairn):
    """Returns the names of the fields in etcd's line that Cairn's line lacks or formats differently."""
    def is_equal(name):
        if name in ('level', 'logger'):
            return cairn.get(name) == etcd[name]
        if name not in cairn:
            return False
        wanted = format_of(etcd[name])
        return format_of(cairn[name]) == wanted or (wanted == 'text' and isinstance(cairn[name], str))

    return {name for name in etcd.keys() - {'ts', 'caller', 'msg', 'stacktrace'} if not is_equal(name)}


def differences(etcd_log, cairn_log):
    """Returns {(message, field): both lines}. Each of Cairn's lines is compared with etcd's most similar one."""
    etcd, found = parse(etcd_log), {}
    for message, lines in parse(cairn_log).items():
        for line in lines if message in etcd else []:
            closest = min(etcd[message], key=lambda other: len(differing_fields(other, line)))
            found.update({(message, name): f'etcd:  {closest}\ncairn: {line}' for name in differing_fields(closest, line)})
    return found


def wait_until_logged(servers, *texts):
    for text in texts:
        until(f'{servers[0].binary} logs {text}', lambda: any(text in s.log() for s in servers))


def retry(c, *args, members):
    """Repeats a membership change until the members have been connected for long enough to accept it."""
    until(f'{args} succeeds', lambda: c.ctl(*args, members=members, ok=False)[2] == 0)


# ---- scenarios: each returns the servers that it ran ----

def membership(t, binary):
    """Bootstrap, a join by snapshot, promotion, update, removal, and the shutdown of a leader."""
    c = Cluster(t, size=2, binary=binary, args=['--snapshot-count=5', '--snapshot-catchup-entries=1']).start()
    old = list(c.members)
    wait_until_logged(old, *BOOTSTRAP)
    new = Member(c, 'm3', binary=binary)
    retry(c, 'member', 'add', new.name, '--learner', f'--peer-urls={new.peer_url}', members=old)
    added = next(m for m in c.json('member', 'list')['members'] if m['peerURLs'] == [new.peer_url])
    new_id = f'{added["ID"]:x}'
    c.ctl('member', 'promote', new_id, ctl='etcdctl', ok=False)  # rejected, because the learner has no data
    for i in range(12):
        c.ctl('put', f'k{i}', 'v')
    c.ctl('compaction', '5', '--physical')
    c.ctl('snapshot', 'save', str(t.dir / 'snapshot.db'), members=old[:1])
    c.members.append(new)
    new.initial = ('existing', c.initial_cluster())
    wait_until_logged([new.start()], 'ready to serve client requests')
    retry(c, 'member', 'promote', new_id, members=old)
    retry(c, 'member', 'update', new_id, f'--peer-urls={new.peer_url}', members=old)
    retry(c, 'member', 'remove', new_id, members=old)
    new.process.wait(HANG_S)
    leader = c.leader()
    old.remove(leader)
    leader.stop()
    until('an add without a quorum is rejected', lambda: 'unhealthy cluster' in c.ctl(
        'member', 'add', 'm4', '--peer-urls=http://127.0.0.1:1', ctl='etcdctl', members=old, ok=False)[1])
    old[0].kill()
    wait_until_logged(c.members, *MEMBERSHIP)
    return c.members


def mismatched_clusters(t, binary):
    """Two members with different cluster tokens."""
    c = Cluster(t, size=2, binary=binary)
    c.members[1].args = ['--initial-cluster-token=other']
    for m in c.members:
        m.start()
    for m in c.members:
        wait_until_logged([m], *CLUSTER_MISMATCH)
    return c.members


def mismatched_members(t, binary):
    """A member restarts at the peer address of another member."""
    c = Cluster(t, size=3, binary=binary).start()
    _, moved, stopped = c.members
    stopped.kill()
    moved.kill()
    moved.args = [f'--listen-peer-urls={stopped.peer_url}']
    wait_until_logged([moved.start()], MEMBER_MISMATCH)
    return c.members


def corrupt_files(t, binary):
    """Slow requests, then restarts with a torn end of the WAL, a corrupt database, and a corrupt WAL record."""
    s = t.server(binary=binary, args=['--warning-apply-duration=1ns', '--warning-unary-request-duration=1ns']).start()
    s.ctl('put', 'a', 'first value')
    s.ctl('put', 'b', 'second value')
    wait_until_logged([s], 'apply request took too long', 'request stats')
    s.stop()
    (wal,), db = s.data_dir.glob('member/wal/*.wal'), s.data_dir / 'member/snap/db'
    with open(wal, 'r+b') as f:
        f.seek((len(f.read(1 << 20).rstrip(b'\0')) + 7) // 8 * 8)  # records are aligned to 8 bytes
        f.write((64).to_bytes(8, 'little') + b'torn')
        f.truncate()
    s.start().stop()

    intact = db.read_bytes()
    db.write_bytes(b'X' * len(intact))
    assert s.start(wait=False).process.wait(HANG_S) > 0, s.log()[-2000:]
    db.write_bytes(intact)

    wal.write_bytes(wal.read_bytes().replace(b'first value', b'other value'))
    before = s.log().count(FATAL)
    assert s.start(wait=False).process.wait(HANG_S) == 1 and s.log().count(FATAL) > before, s.log()[-2000:]
    return [s]


def run(t, scenario, binary):
    servers = scenario(t, binary)
    for s in servers:
        s.process.kill()
        s.process.wait(HANG_S)
    return ''.join(s.log() for s in servers)


def test_messages_of_etcd_have_its_fields(t):
    scenarios = (membership, mismatched_clusters, mismatched_members, corrupt_files)
    binaries = {'etcd': t.reference('3.7')['etcd'], 'cairn': t.bin('etcd')}
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        runs = {(name, s): pool.submit(run, t.part(f'{name}-{s.__name__}'), s, binary)
                for s in scenarios for name, binary in binaries.items()}
    etcd, cairn = (''.join(runs[name, s].result() for s in scenarios) for name in binaries)
    found = differences(etcd, cairn)
    print(f'compared {len(parse(etcd).keys() & parse(cairn).keys())} messages')
    unexpected = [f'{key}\n{lines}' for key, lines in found.items() if key not in EXCEPTIONS]
    assert not unexpected, '\n'.join(unexpected)
    assert not EXCEPTIONS.keys() - found.keys(), 'an exception is no longer needed'


def test_comparison_detects_differences():
    etcd = {'level': 'warn', 'msg': 'm', 'id': '8e9e05c52164694d', 'took': '1.5ms', 'size': '25 kB', 'urls': [], 'error': 'x'}
    same = {**etcd, 'took': '2s', 'error': '1s', 'extra': 1}
    other = {'level': 'error', 'msg': 'm', 'id': 7, 'took': '15', 'urls': 'http://a:1', 'error': 'y'}
    assert not differences(json.dumps(etcd), json.dumps(same))
    assert {name for _, name in differences(json.dumps(etcd), json.dumps(other))} == {'level', 'id', 'took', 'size', 'urls'}
