# SPDX-License-Identifier: Apache-2.0
"""Tests the backend quota. Near the quota, writes that add data are rejected while others continue. The quota can be
changed at runtime.
"""
import json
import signal

import pytest

from cairn_test import until
from cluster import Cluster

MIB = 1 << 20
BIG = 'x' * 1000000


def fill(s, first=0):
    """Writes new keys until one is rejected. Returns the number of keys."""
    for i in range(first, 200):
        _, err, rc = s.ctl('put', f'/registry/events/default/{i:03}', ok=False, input=BIG)
        if rc != 0:
            assert 'database space exceeded' in err, err
            return i
    raise AssertionError('no write was rejected')


def test_recovers_without_an_operator(t):
    s = t.server(args=['--quota-backend-bytes', str(64 * MIB)]).start()
    count = fill(s)
    assert 50 < count < 64, count
    assert s.ctl('alarm', 'list')[0] == '' and s.get('/health')[0] == 200

    def is_reported():
        s.ctl('put', '/registry/events/default/000', input=BIG[:40000])
        return 'new keys are rejected' in str(s.json('endpoint', 'status')[0]['Status'].get('errors'))
    until('the warning in Status', is_reported)
    # A large update adds a version and would leave no space for the write that starts a compaction.
    assert s.ctl('put', '/registry/events/default/001', ok=False, input=BIG)[2] != 0
    assert s.ctl('alarm', 'list')[0] == ''
    line = next(x for x in s.log().splitlines() if 'the database is approaching its storage quota' in x)
    assert '/registry/events/ ' in line, line
    # Kubernetes' compaction key, small updates and deletions are still accepted.
    s.ctl('put', 'compact_rev_key', '1')
    s.ctl('put', '/registry/events/default/000', 'small')
    s.ctl('del', '/registry/events/', '--prefix')
    rev = s.json('get', 'compact_rev_key')['header']['revision']
    s.ctl('compaction', str(rev), '--physical')
    s.ctl('put', '/registry/events/default/new', BIG[:100000])
    until('the recovery is logged', lambda: 'writes are no longer rejected' in s.log())
    assert s.log().count('writes are rejected because the storage quota') == 1


@pytest.mark.nightly
def test_quota_change_is_persistent(t):
    s = t.server(args=['--quota-backend-bytes', str(64 * MIB)]).start()
    count = fill(s)
    out = s.ctl('quota')[0]
    assert ' of 67 MB used, 9' in out, out
    assert s.ctl('quota', '--set', '1MiB', ok=False)[2] != 0  # less than the current usage
    assert ' of 134 MB used' in s.ctl('quota', '--set', '128MiB')[0]
    assert fill(s, count) > count + 50
    s.stop()
    s.start()
    assert ' of 134 MB used' in s.ctl('quota')[0]
    lines = [x for x in s.log().splitlines() if 'enabled backend quota' in x]
    assert str(128 * MIB) in lines[-1], lines
    row = s.json('quota')
    assert (row['name'], row['quota_bytes'], row['kept']) == ('default', 128 * MIB, True), row
    assert 110 * MIB < row['used_bytes'] < 128 * MIB, row


def test_a_very_small_quota_raises_nospace(t):
    s = t.server(args=['--quota-backend-bytes', str(16 * MIB)]).start()
    fill(s)
    line = next(x for x in s.log().splitlines() if 'raised the NOSPACE alarm' in x)
    assert 'alarm disarm' in line, line
    used = json.loads(line)['used-bytes']
    assert 'out of space: new writes are rejected' in s.ctl('quota', '--set', str(used + used // 32))[0]
    assert s.json('quota')['full']
    assert 'out of space' not in s.ctl('quota', '--set', '128MiB')[0]


def test_quota_is_not_set_while_a_member_is_down(t):
    c = Cluster(t).start()
    c.members[2].kill()
    c.wait(c.members[:2])
    _, err, rc = c.ctl('quota', '--set', '16GiB', members=c.members[:2], ok=False)
    assert rc != 0 and '(m3) is unreachable, so no quota was changed' in err and '--running-only' in err, err
    out = c.ctl('quota', members=c.members[:2])[0]
    assert out.count(' of 2.1 GB used') == 2 and 'm3: unreachable' in out, out
    out = c.ctl('quota', '--set', '16GiB', '--running-only', '-w', 'json', members=c.members[:2])[0]
    assert {r['name']: r.get('quota_bytes') for r in map(json.loads, out.splitlines())} == {'m1': 16 << 30, 'm2': 16 << 30, 'm3': None}, out


def test_quota_with_an_unstarted_member(t):
    s = t.server().start()
    added = s.json('member', 'add', 'new', '--learner', '--peer-urls=http://127.0.0.1:1')['member']['ID']
    _, err, rc = s.ctl('quota', '--set', '16GiB', ok=False)
    assert rc != 0 and '(unstarted) is unreachable, so no quota was changed' in err, err
    out = s.ctl('quota')[0]
    assert ' of 2.1 GB used' in out and f'{added:x} (unstarted): unreachable' in out, out
    assert ' of 17 GB used' in s.ctl('quota', '--set', '16GiB', '--running-only')[0]


def test_sighup_reloads_the_quota(t):
    file = t.dir / 'cairn.yaml'
    s = t.server()

    def write(quota):
        file.write_text(f'data-dir: {s.data_dir}\nquota-backend-bytes: {quota}\n'
                        f'listen-client-urls: {s.url}\nadvertise-client-urls: {s.url}\n'
                        f'listen-peer-urls: http://127.0.0.1:{s.peer_port}\n')

    write(100 * MIB)
    s.command = lambda: [s.binary, '--config-file', str(file)]
    s.start()
    assert ' of 105 MB used' in s.ctl('quota')[0]
    write(200 * MIB)
    s.process.send_signal(signal.SIGHUP)
    until('the new quota', lambda: ' of 210 MB used' in s.ctl('quota')[0])
