"""HashKV at and after a compaction revision is equal on Cairn and etcd members of one cluster."""

import pytest

import reference
from cairn_test import until
from cluster import Cluster
from failover import make_leader

CHECKED = 'finished peer corruption check'


def write_history(c, keys):
    """Returns the revisions at which the first key was deleted. The last of them is the current revision."""
    tombstones = []
    for _ in range(3):
        for value in 'xyz':
            c.ctl('txn', input='\n' + ''.join(f'put {key} {value}\n' for key in keys) + '\n\n')
        tombstones.append(c.json('del', keys[0])['header']['revision'])
    return tombstones


def check_mixed(t, version):
    etcd = str(reference.programs(t.build, version)['etcd'])
    check = '--experimental-corrupt-check-time=1s' if version == '3.5' else '--corrupt-check-time=1s'
    c = Cluster(t, binary=[etcd, etcd, None], args=[check]).start()
    for keys in (['a'], ['a', 'b']):  # with one key, no live key remains at a tombstone
        first, _, last = write_history(c, keys)
        for revision in (first, first + 2, last):
            c.ctl('compaction', str(revision), '--physical')
            for m in c.members[:2]:
                until('etcd has cached the hash', lambda m=m: f'"revision":{revision},"compact-revision"' in m.log())
            for at in sorted({revision, min(revision + 1, last), last}):
                hashes = c.hashes(rev=at)
                assert len(set(hashes)) == 1, (keys, revision, at, hashes)
    assert c.ctl('alarm', 'list')[0] == ''


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_hashkv_matches_etcd(t, version):
    check_mixed(t, version)


def test_no_false_alarm_with_older_cairn(t):
    """Members compare hashes every second during an upgrade, also when the newest revision is compacted."""
    older = str(t.previous_release())
    c = Cluster(t, binary=[older, None, None], args=['--corrupt-check-time=1s']).start()
    for leader in c.members[:2]:
        make_leader(c, leader, True)
        c.ctl('compaction', str(write_history(c, ['a', 'b'])[-1]), '--physical')
        checks = leader.log().count(CHECKED)
        until('two more comparisons', lambda m=leader, n=checks: m.log().count(CHECKED) >= n + 2)
        assert c.ctl('alarm', 'list')[0] == ''
