"""Tests the membership commands: member, move-leader, downgrade, alarm and upgrade finish. Expected messages were
compared with etcd 3.7.1.
"""
import json
import re
import subprocess
import time

from cairn_test import HANG_S, until
from cluster import Cluster


def expect_error(s, text, *args, rc=1, ctl='etcdctl'):
    """Checks the error line, ignoring the hints that cairnctl adds."""
    out, err, got = s.ctl(*args, ctl=ctl, ok=False)
    err_lines = err.splitlines(keepends=True)
    assert (out, got) == ('', rc) and err_lines[0] == f'Error: {text}\n', (args, out, err, got)
    assert len(err_lines) == 1 or ctl == 'cairnctl', err


def ids(s):
    """Returns (hex ID, rest of the line) for each line of `member list`."""
    return [line.split(', ', 1) for line in s.ctl('member', 'list')[0].splitlines()]


def test_no_learners(t):
    """--max-learners=0 allows no learners, and a negative value fails startup."""
    s = t.server(name='n0', args=['--max-learners=0']).start()
    expect_error(s, 'etcdserver: too many learner members in cluster',
            'member', 'add', 'n3', '--learner', '--peer-urls=http://127.0.0.1:3')
    s = t.server(name='n1', args=['--max-learners=-1'], binary=t.bin('etcd')).start(wait=False)
    assert s.process.wait(HANG_S) == 1
    assert '"discovery failed","error":"membership: too many learner members in cluster"' in s.log(), s.log()


def test_member_commands(t):
    s = t.server(name='n1').start()
    own_id, rest = ids(s)[0]
    peer = f'http://127.0.0.1:{s.peer_port}'
    assert rest == f'started, n1, {peer}, {s.url}, false', rest
    cluster = '%x' % s.json('member', 'list')['header']['cluster_id']
    out = s.ctl('member', 'add', 'n2', '--learner', '--peer-urls=http://127.0.0.1:1')[0]
    m = re.fullmatch(r'Member +([0-9a-f]+) added as learner to cluster +([0-9a-f]+)\n\nETCD_NAME="n2"\n'
                     r'ETCD_INITIAL_CLUSTER="([^"]*)"\n'
                     r'ETCD_INITIAL_ADVERTISE_PEER_URLS="http://127.0.0.1:1"\n'
                     r'ETCD_INITIAL_CLUSTER_STATE="existing"\n', out)
    assert m and m.group(2) == cluster, out
    assert sorted(m.group(3).split(',')) == [f'n1={peer}', 'n2=http://127.0.0.1:1'], out
    new = m.group(1)
    assert [new, 'unstarted, , http://127.0.0.1:1, , true'] in ids(s)
    expect_error(s, 'etcdserver: too many learner members in cluster',
            'member', 'add', 'n3', '--learner', '--peer-urls=http://127.0.0.1:3')
    expect_error(s, 'etcdserver: Peer URLs already exists', 'member', 'add', 'n3', f'--peer-urls={peer}')
    expect_error(s, 'etcdserver: can only promote a learner member which is in sync with leader',
            'member', 'promote', new)
    expect_error(s, 'etcdserver: member not found', 'member', 'promote', '99')
    assert 'no member is named "nobody"' in s.ctl('member', 'promote', 'nobody', ok=False)[1]
    out = s.ctl('member', 'update', new, '--peer-urls=http://127.0.0.1:4')[0]
    assert out == f'Member {new:>16} updated in cluster {cluster:>16}\n', out
    expect_error(s, 'etcdserver: Peer URLs already exists', 'member', 'update', new, f'--peer-urls={peer}')
    expect_error(s, 'etcdserver: member not found', 'member', 'update', '99', '--peer-urls=http://h:1')
    out = s.ctl('member', 'remove', new)[0]
    assert out == f'Member {new:>16} removed from cluster {cluster:>16}\n', out
    expect_error(s, 'etcdserver: member not found', 'member', 'remove', new)
    expect_error(s, 'etcdserver: re-configuration failed due to not enough started members',
            'member', 'remove', own_id)
    expect_error(s, 'etcdserver: bad leader transferee', 'move-leader', '99')
    assert s.ctl('move-leader', own_id)[0] == f'{own_id} is already the leader\n'
    s.stop()
    s.start()
    assert [i for i, _ in ids(s)] == [own_id]


def test_members_in_json(t):
    s = t.server(name='n1').start()
    added = s.json('member', 'add', 'n2', '--learner', '--peer-urls=http://127.0.0.1:2,http://127.0.0.1:1')
    assert list(added) == ['header', 'member', 'members'] and 'revision' not in added['header'], added
    assert added['member']['peerURLs'] == ['http://127.0.0.1:1', 'http://127.0.0.1:2']
    assert added['member']['isLearner'] and 'name' not in added['member']
    members = s.json('member', 'list')['members']
    assert [m['ID'] for m in members] == sorted(m['ID'] for m in members) and members == added['members']
    out = s.ctl('member', 'list', '-w', 'fields')[0]
    assert '"IsLearner" : true' in out and '"PeerURL" : "http://127.0.0.1:2"' in out, out
    _, err, rc = s.ctl('member', 'remove', '%x' % added['member']['ID'], '-w', 'table', ok=False)
    assert (err, rc) == ('Error: table not supported as output format\n', 4), (err, rc)
    assert len(s.json('member', 'list')['members']) == 1


def test_strict_reconfig_check(t):
    """With the check, only one unstarted voter can be added. Without it, the learner limit still applies, and the
    request for a second voter times out for lack of a quorum instead of being rejected.
    """
    s = t.server(name='n1').start()
    s.ctl('member', 'add', 'n2', '--peer-urls=http://127.0.0.1:2')
    expect_error(s, 'etcdserver: re-configuration failed due to not enough started members',
            'member', 'add', 'n3', '--peer-urls=http://127.0.0.1:3')
    w = t.server(name='w1', args=['--strict-reconfig-check=false', '--max-learners=2']).start()
    for i in (2, 3):
        w.ctl('member', 'add', f'n{i}', '--learner', f'--peer-urls=http://127.0.0.1:{i}')
    expect_error(w, 'etcdserver: too many learner members in cluster',
            'member', 'add', 'n4', '--learner', '--peer-urls=http://127.0.0.1:4')
    w.ctl('member', 'add', 'n5', '--peer-urls=http://127.0.0.1:5')
    _, err, rc = w.ctl('--command-timeout=1s', 'member', 'add', 'n6', '--peer-urls=http://127.0.0.1:6',
                       ctl='etcdctl', ok=False)
    assert rc == 1 and re.search('deadline exceeded|timed out', err), (rc, err)


def versions(s):
    """Returns the (server, cluster, storage) versions as major.minor."""
    v = json.loads(s.get('/version')[1])
    return tuple('.'.join(v.get(k, '').split('.')[:2]) for k in ('etcdserver', 'etcdcluster', 'storage'))


def wait_versions(s, *want):
    until(f'the versions {want}', lambda: versions(s) == want, details=lambda: versions(s))


def test_downgrade_and_upgrade(t):
    s = t.server(name='n1').start()
    s.ctl('put', 'a', 'b')
    assert s.ctl('downgrade', 'validate', '3.6')[0] == 'Downgrade validate success, cluster version 3.7\n'
    expect_error(s, 'etcdserver: invalid downgrade target version', 'downgrade', 'validate', '3.5')
    expect_error(s, 'etcdserver: wrong downgrade target version format', 'downgrade', 'enable', 'x')
    assert s.ctl('downgrade', 'cancel')[0] == 'Downgrade cancel success, cluster version 3.7\n'
    assert s.ctl('upgrade', 'finish')[0] == 'Cluster version is 3.7: nothing to raise\n'
    # The cluster version drops immediately, the member's version at its next restart. Until then the downgrade can be
    # canceled.
    assert s.ctl('downgrade', 'enable', '3.6')[0] == 'Downgrade enable success, cluster version 3.7\n'
    wait_versions(s, '3.7', '3.6', '3.6')
    assert s.ctl('endpoint', 'status')[0].endswith(', , 3.6.0, true\n')
    expect_error(s, 'etcdserver: cluster has a downgrade job in progress', 'downgrade', 'validate', '3.5')
    s.ctl('downgrade', 'cancel')
    wait_versions(s, '3.7', '3.7', '3.7')
    s.ctl('downgrade', 'enable', '3.6')
    wait_versions(s, '3.7', '3.6', '3.6')
    s.stop()
    s.start()
    wait_versions(s, '3.6', '3.6', '3.6')
    until('the downgrade ends', lambda: s.ctl('endpoint', 'status')[0].endswith(', , , false\n'))
    assert s.ctl('downgrade', 'validate', '3.5')[0] == 'Downgrade validate success, cluster version 3.6\n'
    s.stop()
    s.start()
    assert versions(s) == ('3.6', '3.6', '3.6')
    own_id = ids(s)[0][0]
    out = s.ctl('upgrade', 'finish')[0]
    assert out == f'Member {own_id:>16} raised to 3.7\nCluster version is now 3.7\n', out
    s.stop()
    s.start()
    assert s.ctl('endpoint', 'status')[0].split(', ')[2].startswith('3.7.')
    assert s.ctl('get', 'a')[0] == 'a\nb\n'
    expect_error(s, '--to must be 3.6 or 3.7, not "3.8"', 'upgrade', 'finish', '--to', '3.8', rc=128, ctl='cairnctl')
    _, err, rc = s.ctl('upgrade', 'finish', ctl='etcdctl', ok=False)
    assert rc == 1 and err.startswith('Error: unknown command "upgrade" for "etcdctl"\n'), err


def test_downgrade_under_the_name_etcd(t):
    """Under the name etcd, the server acts as etcd 3.7. It upgrades a 3.6 cluster at startup, and only another
    binary completes a downgrade.
    """
    s = t.server(name='n1').start()
    s.ctl('downgrade', 'enable', '3.6')
    wait_versions(s, '3.7', '3.6', '3.6')
    s.stop()
    s.start()
    until('the downgrade ends', lambda: s.ctl('endpoint', 'status')[0].endswith(', , , false\n'))
    assert versions(s) == ('3.6', '3.6', '3.6')
    s.stop()
    s.binary = str(t.bin('etcd'))
    s.start()
    wait_versions(s, '3.7', '3.7', '3.7')
    s.ctl('downgrade', 'enable', '3.6')
    wait_versions(s, '3.7', '3.6', '3.6')
    s.stop()
    s.start()
    assert versions(s) == ('3.7', '3.6', '3.6')
    s.ctl('downgrade', 'cancel', ctl='etcdctl')
    wait_versions(s, '3.7', '3.7', '3.7')


def test_restart_before_the_version_is_settled(t):
    """Two of three members run, and one of them restarts. The cluster version becomes 3.7 when the third joins."""
    c = Cluster(t)
    a, b, last = c.members
    a.start()
    b.start()
    c.wait([a, b])
    until('the cluster version is 3.0', lambda: versions(a)[:2] == ('3.7', '3.0'))
    a.stop()
    a.start()
    c.wait([a, b])
    last.start()
    c.wait()
    for m in c.members:
        wait_versions(m, '3.7', '3.7', '3.7')


def test_old_flag_names(t):
    """The flags of a 3.5 unit file are accepted, with the deprecation warnings of 3.6."""
    s = t.server(name='n1', args=['--experimental-initial-corrupt-check=true',
                                  '--experimental-watch-progress-notify-interval=5s',
                                  '--experimental-corrupt-check-time', '1h']).start()
    s.ctl('put', 'a', 'b')
    log = s.log()
    for name in ('watch-progress-notify-interval', 'corrupt-check-time'):
        assert f"--experimental-{name} is deprecated in v3.6 and will be decommissioned in v3.7. " \
               f"Use '--{name}' instead." in log, log
    assert '"feature-gates":"InitialCorruptCheck=true"' in log


def test_force_new_cluster(t):
    """A member that has permanently lost its quorum restarts as a single-member cluster with all data."""
    s = t.server(name='n1').start()
    s.ctl('put', 'a', 'b')
    own_id = ids(s)[0][0]
    s.ctl('member', 'add', 'n2', '--peer-urls=http://127.0.0.1:1')
    assert s.ctl('--command-timeout=1s', 'put', 'c', 'd', ok=False)[2] == 1
    s.kill()
    s.args = ['--force-new-cluster']
    s.start()
    assert [i for i, _ in ids(s)] == [own_id]
    assert s.ctl('get', 'a')[0] == 'a\nb\n'
    s.ctl('put', 'e', 'f')
    s.stop()
    s.args = []
    s.start()
    assert s.ctl('get', 'e')[0] == 'e\nf\n'


def start_three(t, *args):
    """Starts three members and waits until they are ready. Returns (members, initial cluster)."""
    members = [t.server(name=f'n{i}') for i in (1, 2, 3)]
    cluster = ','.join(f'{s.name}=http://127.0.0.1:{s.peer_port}' for s in members)
    for s in members:
        s.args = ['--initial-cluster', cluster, *args]
        s.start(wait=False)
    for s in members:
        s.wait_ready()
    return members, cluster


def test_early_clients(t):
    """A client that connects before the cluster has formed waits and is then served."""
    members = [t.server(name=f'n{i}') for i in (1, 2, 3)]
    cluster = ','.join(f'{s.name}=http://127.0.0.1:{s.peer_port}' for s in members)
    for s in members:
        s.args = ['--initial-cluster', cluster]
    members[0].start(wait=False)
    until('the member serves', lambda: 'now serving peer/client/metrics' in members[0].log())
    timeouts = [f'--command-timeout={HANG_S}s', f'--dial-timeout={HANG_S}s']
    early = subprocess.Popen([t.bin('cairnctl'), '--endpoints', members[0].endpoint, *timeouts, 'put', 'a', 'b'],
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    t.processes.append(early)
    time.sleep(0.3)
    assert early.poll() is None, early.stdout.read()
    for s in members[1:]:
        s.start(wait=False)
    assert early.communicate(timeout=HANG_S)[0] == 'OK\n'
    assert members[2].wait_ready().ctl('get', 'a')[0] == 'a\nb\n'


def leader_of(members):
    lines = [s.ctl('endpoint', 'status')[0].split(', ') for s in members]
    leader_rows = [i for i, line in enumerate(lines) if line[8] == 'true']
    return leader_rows[0] if len(leader_rows) == 1 else None


def test_learner_lifecycle(t):
    """A learner joins, is promoted through a follower, becomes leader, and is removed."""
    members, cluster = start_three(t)
    until('a leader', lambda: leader_of(members) is not None)
    leader = members[leader_of(members)]
    follower = next(s for s in members if s is not leader)
    n4 = t.server(name='n4')
    peer = f'http://127.0.0.1:{n4.peer_port}'
    until('the learner is added', lambda: follower.ctl('member', 'add', 'n4', '--learner', f'--peer-urls={peer}', ok=False)[2] == 0)
    n4.args = ['--initial-cluster', f'{cluster},n4={peer}', '--initial-cluster-state', 'existing']
    n4.start(wait=False)
    new = next(i for i, rest in ids(leader) if peer in rest)
    until('the learner starts', lambda: [new, f'started, n4, {peer}, {n4.url}, true'] in ids(leader))
    expect_error(n4, 'etcdserver: rpc not supported for learner', 'member', 'list')
    expect_error(n4, 'etcdserver: rpc not supported for learner', 'get', 'a')
    assert n4.ctl('get', 'a', '--consistency=s')[2] == 0
    expect_error(leader, 'etcdserver: bad leader transferee', 'move-leader', new)
    expect_error(follower, f'no leader endpoint given at [{follower.endpoint}]', 'move-leader', new, rc=128)
    expect_error(follower, 'etcdserver: member not found', 'member', 'promote', '99')
    until('the learner is promoted', lambda: follower.ctl('member', 'promote', new, ok=False)[2] == 0)
    expect_error(follower, 'etcdserver: can only promote a learner member', 'member', 'promote', new)
    out = leader.ctl('move-leader', new)[0]
    assert out.endswith(f' to {new}\n'), out
    until('n4 leads', lambda: leader_of([*members, n4]) == 3)
    follower.ctl('member', 'remove', new)
    assert n4.process.wait(HANG_S) == 0, n4.log()[-2000:]
    assert all('n4' not in rest for _, rest in ids(follower))
    until('a write succeeds', lambda: follower.ctl('put', 'a', 'b', ok=False)[2] == 0)


def test_invalid_joins_are_rejected(t):
    members, cluster = start_three(t)
    n4 = t.server(name='n4', binary=t.bin('etcd'))
    peer = f'http://127.0.0.1:{n4.peer_port}'
    n4.args = ['--initial-cluster', f'{cluster},n4={peer}', '--initial-cluster-state', 'existing']
    n4.start(wait=False)
    assert n4.process.wait(HANG_S) == 1
    assert 'member count is unequal' in n4.log() and '"msg":"discovery failed"' in n4.log(), n4.log()
    members[0].stop()
    duplicate = t.server(name='n1', data_dir=t.dir / 'again.etcd')
    duplicate.peer_port = members[0].peer_port
    duplicate.args = ['--initial-cluster', cluster]
    duplicate.start(wait=False)
    assert duplicate.process.wait(HANG_S) == 1
    assert re.search(r'member [0-9a-f]+ has already been bootstrapped', duplicate.log()), duplicate.log()


def test_corruption_checks(t):
    """Identical data passes all three checks. One corrupt value is detected at startup and by the leader."""
    gates = '--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true'
    members, _ = start_three(t, gates, '--corrupt-check-time=1s', '--compact-hash-check-time=1s')
    value = 'a-value-that-is-nowhere-else'
    members[0].ctl('put', 'k', value)
    members[0].ctl('put', 'k2', 'x')
    until('both peers are checked', lambda: any('"number-of-peers-checked":2' in s.log() for s in members))
    rev = members[0].json('get', 'k2')['header']['revision']
    members[0].ctl('compaction', str(rev))
    until('the hash check passes', lambda: any('successfully checked hash on whole cluster' in s.log() for s in members))
    members[0].ctl('put', 'k3', 'x')  # for the compacted revision itself, members return a cached hash
    bad = members[(leader_of(members) + 1) % 3]
    good = next(s for s in members if s is not bad)
    own_id = '%x' % bad.json('endpoint', 'status')[0]['Status']['header']['member_id']
    bad.stop()
    bad.start()
    assert 'initial corruption checking passed; no corruption' in bad.log()
    bad.stop()
    db = bad.data_dir / 'member/snap/db'
    content = db.read_bytes()
    assert value.encode() in content
    content = content.replace(value.encode(), value.upper().encode())
    db.write_bytes(content)
    bad.args.insert(0, '--repair=false')
    bad.start(wait=False)
    assert bad.process.wait(HANG_S) == 1
    # The page checksum caught the change. Fix it up, and make the file look as if etcd had written it.
    found, wanted = re.findall(r'data is corrupt: .*checksum mismatch \((\w+) instead of (\w+)', bad.log())[-1]
    content = bytearray(content.replace(int(wanted, 16).to_bytes(4, 'little'), int(found, 16).to_bytes(4, 'little')))
    for page in 0, 4096:
        content[page + 80:page + 160] = bytes(80)
    db.write_bytes(content)
    bad.start(wait=False)
    assert bad.process.wait(HANG_S) == 1
    assert f'{own_id} found data inconsistency with peers' in bad.log()
    bad.args[-3] = '--feature-gates=CompactHashCheck=true'
    bad.start(wait=False)
    until('the alarm', lambda: 'CORRUPT' in good.ctl('alarm', 'list')[0])
    assert good.ctl('alarm', 'list')[0] == f'memberID:{int(own_id, 16)} alarm:CORRUPT\n'
    expect_error(good, 'etcdserver: corrupt cluster', 'put', 'a', 'b')
    assert good.ctl('get', 'k')[0] == f'k\n{value}\n'


def test_shutdown_logs_leadership_transfer(t):
    """At shutdown, the leader of three members transfers leadership. A follower logs that it is not the leader."""
    c = Cluster(t).start()
    first = c.leader()
    first.stop()
    log = first.log()
    assert 'leadership transfer starting' in log and 'skipped leadership transfer' not in log, log[-2000:]
    rest = [m for m in c.members if m is not first]
    c.wait(rest)
    last = c.leader()
    follower = next(m for m in rest if m is not last)
    follower.stop()
    assert 'skipped leadership transfer; local server is not leader' in follower.log()
