# SPDX-License-Identifier: Apache-2.0
"""Tests the backend quota. At the quota, writes that add data are rejected while others continue."""
import json

from cairn_test import until
from cluster import Cluster
from conditions import active_conditions, expect_condition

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
    assert count in (67, 68), count  # the quota is 67.1 MB
    assert s.get('/health')[:2] == (503, '{"health":"false","reason":"ALARM NOSPACE"}\n')
    for path in ('/health?exclude=NOSPACE', '/health?exclude=NOSPACE&serializable=true', '/livez', '/readyz'):
        until(f'{path} succeeds', lambda path=path: s.get(path)[0] == 200)
    assert 'new keys are rejected' in str(s.json('endpoint', 'status')[0]['Status'].get('errors'))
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
    until('/health succeeds', lambda: s.get('/health')[0] == 200)
    until('the recovery is logged', lambda: 'writes are no longer rejected' in s.log())
    assert s.log().count('writes are rejected because the storage quota') == 1


def test_a_small_quota_has_a_reserve_too(t):
    s = t.server(args=['--quota-backend-bytes', str(3_000_000)]).start()
    for key in 'abc':
        s.ctl('put', key, input=BIG)
    assert 'database space exceeded' in s.ctl('put', 'new', '1', ok=False)[1]
    s.ctl('put', 'a', '1')
    assert s.ctl('alarm', 'list')[0] == '' and s.get('/health')[0] == 503
    assert fill(s) == 0  # the value is larger than the reserve
    assert 'NOSPACE' in s.ctl('alarm', 'list')[0]


def doctor(s):
    return json.loads(s.ctl('doctor', '-w', 'json', ok=False)[0])


def restart(s, quota, **options):
    s.stop()
    s.args = [f'--quota-backend-bytes={quota}']
    s.start(**options)


def test_rolling_restart_raises_the_quota(t):
    c = Cluster(t, args=[f'--quota-backend-bytes={4 * MIB}']).start()
    fill(c.members[0])
    for i, m in enumerate(c.members):
        restart(m, 128 * MIB, wait=False)
        smaller = {other.name for other in c.members[i + 1:]}

        def is_reported(m=m, smaller=smaller):
            report = doctor(m)
            return 'quota' in report and {f['member'] for f in report['findings'] if f['identifier'] == 'quota_mismatch'} == smaller
        until('doctor names the members with the old quota', is_reported)
    until('writes resume', lambda: c.ctl('put', 'a', '1', ok=False)[2] == 0)
    until('doctor shows the usage', lambda: ' MB of 134 MB used (' in c.ctl('doctor', ok=False)[0])


def test_quota_of_0_4_0_applies_until_the_flag_changes(t):
    s = t.server().start()
    file, text = s.data_dir / 'member/cairn/quota', f'{{"quota":{128 * MIB},"flag":{MIB}}}\n'
    file.parent.mkdir(exist_ok=True)
    file.write_text(text)
    restart(s, MIB)
    for key in 'abc':
        s.ctl('put', key, input=BIG)
    assert f'{128 * MIB} bytes' in str(expect_condition(s, 'quota_stored'))
    assert str(128 * MIB) in [x for x in s.log().splitlines() if 'enabled backend quota' in x][-1]
    assert file.read_text() == text, 'a return to 0.4.0 needs the file'
    for quota in (128 * MIB, MIB):  # the old flag does not bring the stored quota back
        restart(s, quota)
        assert s.json('endpoint', 'status')[0]['Status']['dbSizeQuota'] == quota
        assert 'quota_stored' not in active_conditions(s) and not file.exists()
