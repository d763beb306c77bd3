# SPDX-License-Identifier: Apache-2.0
"""Tests --backup-to with a file repository: disaster recovery, point-in-time recovery, and backup after a leader
failure.

The tests do not depend on machine speed. The allowed data loss (RPO) is computed from the writer's own
acknowledgment times, with an allowance for its longest pause.
"""
import base64
import json
import re
import shutil
import time

from backups import INTERVAL_S, Writer, cluster, newest, restore_members, run_backup, wait_for_revision
from cairn_test import HANG_S


def numbers(c):
    r = c.json('get', 'n/', '--prefix')
    return [int(base64.b64decode(kv['value'])) for kv in r.get('kvs', [])]


def test_restore_after_losing_all_members(t):
    c, url = cluster(t)
    c.start()
    w = Writer(c.leader())
    w.start()
    while len(w.acked) < 100:
        time.sleep(0.05)
    wait_for_revision(t, url, w.acked[-1][1])  # uploads are running; the failure may now happen at any time
    min_keys = len(w.acked)
    wait_for_revision(t, url, w.acked[-1][1])
    for m in c.members:
        m.kill()
    w.join(HANG_S)
    for m in c.members:
        shutil.rmtree(m.data_dir)
    rev, _ = newest(t, url)[0]
    lost = [a for a in w.acked if a[1] > rev]
    pauses = [b[2] - a[2] for a, b in zip(w.acked, w.acked[1:])]
    if lost:
        age = w.acked[-1][2] - lost[0][2]
        assert age < INTERVAL_S + 1 + 2 * max(pauses), (age, len(lost), max(pauses))
    restore_members(t, url, c.members)
    c.start()
    got = numbers(c)
    assert got == list(range(1, len(got) + 1)) and len(got) >= min_keys, (len(got), min_keys)
    assert len(got) == len(w.acked) - len(lost), (len(got), len(w.acked), len(lost))
    c.assert_equal()
    # The new revisions are above all that a client has seen, and a request for an old one fails as compacted.
    assert c.json('get', 'x')['header']['revision'] > 1000000000
    assert 'compacted' in c.ctl('get', 'n/', '--prefix', f'--rev={rev}', ok=False)[1]
    # The restored cluster starts a new timeline. The old one is unchanged.
    put = c.json('put', 'after', 'it')['header']['revision']
    wait_for_revision(t, url, put, timeline=1)
    assert newest(t, url)[0][0] == rev
    assert f'restored revision {put} ' in run_backup(t, 'get', 'latest.db', url)[0]


def test_point_in_time_recovery(t):
    c, url = cluster(t, size=1)
    c.start()
    c.ctl('put', 'gone', 'before')
    rev = c.json('put', 'stays', 'old')['header']['revision']
    _, at = wait_for_revision(t, url, rev)
    while newest(t, url)[0][1] <= at + 1:  # an idle cluster still advances its newest recovery point
        time.sleep(0.2)
    c.ctl('del', 'gone')
    last = c.json('put', 'stays', 'new')['header']['revision']
    c.ctl('compact', str(last), '--physical')  # waits only until the backup has caught up
    wait_for_revision(t, url, last)
    m = c.members[0]
    m.stop()
    stamp = time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime(at + 1))
    for to, want in ((str(rev), 'before'), (stamp, 'before'), ('latest', '')):
        shutil.rmtree(m.data_dir)
        restore_members(t, url, c.members, '--to', to, '--timeline', '1')
        c.start()
        assert c.ctl('get', 'gone', '--print-value-only')[0].strip() == want, to
        assert c.ctl('get', 'stays', '--print-value-only')[0].strip() == ('old' if want else 'new')
        put = c.json('put', 'after', to)['header']['revision']
        c.ctl('backup', 'wait')
        m.stop()
        assert f'restored revision {put} ' in run_backup(t, 'get', f'{put}.db', url)[0]
    file = t.dir / 'point.db'
    run_backup(t, 'get', file, url, '--to', rev, '--timeline', '1')
    status = json.loads(t.run([str(t.bin('etcdutl')), 'snapshot', 'status', str(file), '-w', 'json'])[0])
    assert status['revision'] == rev, status
    err = run_backup(t, 'get', t.dir / 'x.db', url, '--to', last + 100, '--timeline', '1', ok=False)
    assert err[2] != 0 and 'its newest recovery point is revision' in err[1], err
    assert not (t.dir / 'x.db').exists()


def test_backup_continues_after_a_leader_failure(t):
    c, url = cluster(t)
    c.start()
    wait_for_revision(t, url, c.json('put', 'a', '1')['header']['revision'])
    old = c.leader()
    old.kill()
    rest = [m for m in c.members if m is not old]
    c.wait(rest)
    wait_for_revision(t, url, c.json('put', 'a', '2', members=rest)['header']['revision'])
    assert len(newest(t, url)) == 1


def test_shutdown_uploads_the_last_writes(t):
    repository = t.dir / 'store'
    repository.mkdir()
    s = t.server(args=['--backup-to', f'file://{repository}', '--backup-interval', '1h']).start()
    wait_for_revision(t, f'file://{repository}', 1)
    rev = s.json('put', 'a', '1')['header']['revision']
    s.stop()
    assert newest(t, f'file://{repository}')[0][0] == rev


def test_missing_repository(t):
    s = t.server(args=['--backup-to', f'file://{t.dir}/missing', '--backup-interval', '1s'])
    s.start(wait=False)  # on the first start, the member cannot tell whether a backup exists
    assert s.process.wait(HANG_S) == 1 and 'repository cannot be read' in s.log(), s.log()
    s.create_without_backup().start()
    s.ctl('put', 'a', '1')
    s.wait_for_log('cannot use the backup repository')
    assert f'{t.dir}/missing' in s.log(), s.log()[-2000:]
    (t.dir / 'missing').mkdir()
    wait_for_revision(t, f'file://{t.dir}/missing', 2)
    metrics = s.get('/metrics')[1]
    assert re.search(r'cairn_backup_is_shipping\{store="file://\S+"\} 1\n', metrics), metrics[:2000]
    s.stop()
    s = t.server(name='bad', args=['--backup-to', 'nowhere'])
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1 and '--backup-to' in s.log(), s.log()


def test_etcdutl_has_no_backup_command(t):
    """Under the name etcdutl, the program offers only etcdutl's commands."""
    _, err, rc = t.run([t.bin('etcdutl'), 'backup', 'ls'], ok=False)
    assert rc != 0 and 'unknown command "backup"' in err, (rc, err)
