# SPDX-License-Identifier: Apache-2.0
"""Tests that `backup status`, `doctor`, the metrics and the console endpoint report the same backup problems on
every member, and that the members keep serving.
"""
import base64
import contextlib
import json
import os
import re
import select
import shutil
import socket
import threading
import time
import urllib.request

import pytest

from backups import Writer, cluster, newest, uploader
from cairn_test import HANG_S, until
from cluster import Cluster, Member
from tiny_s3 import KEYS, TinyS3


def status(m):
    """(exit status, the JSON output)."""
    out, err, rc = m.ctl('backup', 'status', '-w', 'json', ok=False)
    assert out, err
    return rc, json.loads(out)


def problems(m):
    return {(f['cause'], f['member']) for f in status(m)[1]['findings']}


def outputs(m):
    """The texts of `backup status`, `doctor` and the console; the problem names of `backup status` and metrics."""
    findings = status(m)[1]['findings']
    doctor = json.loads(m.ctl('doctor', '-w', 'json', ok=False)[0])['findings']
    with urllib.request.urlopen(f'{m.url}/v3/cairn/backup', b'{}', timeout=HANG_S) as r:
        console = json.load(r).get('findings', [])
    texts = [[(f['severity'], f['text']) for f in findings], [(f['severity'], f['text']) for f in console],
             [(f['severity'], f['what']) for f in doctor if f['check'] == 'backup']]
    metrics = re.findall(r'^cairn_backup_problems\{problem="([^"]+)".*\} [1-9]', m.get('/metrics')[1], re.M)
    return texts, [{f['problem'] for f in findings}, set(metrics)]


def expect_everywhere(members, names):
    def outputs_agree(m):
        texts, found = outputs(m)
        return texts[0] == texts[1] == texts[2] and found[0] == found[1] == names
    for m in members:
        try:
            until(f'{m.name} reports {names}', lambda m=m: outputs_agree(m))
        except AssertionError as e:
            raise AssertionError(f'{e}: {outputs(m)}') from None
        assert (status(m)[0] == 0) == (not names)
        assert [m.get(probe)[0] for probe in ('/health', '/livez', '/readyz')] == [200] * 3


@pytest.mark.nightly
def test_a_body_limit_stops_only_base_backups(t):
    """nginx's default limit: small change log objects pass, a large base backup does not."""
    s3 = TinyS3(t)
    s = t.server(args=['--backup-to', s3.url, '--backup-interval', '1s'])
    s.env = KEYS
    s.start()
    s.ctl('backup', 'wait')
    until('a verification', lambda: status(s)[1]['verification'] == 'ok')
    s3.reject = lambda h, body: len(body) > 1 << 20 and (413, b'<html><title>413 Request Entity Too Large</title></html>')
    for i in range(3):
        s.ctl('put', f'k{i}', input=base64.b64encode(os.urandom(450000)).decode())
        s.ctl('backup', 'wait')
    expect_everywhere([s], set())
    s.stop()
    for name in [n for n in s3.objects if '/image/' in n]:  # the next start needs a new base backup
        del s3.objects[name]
    s.start()
    expect_everywhere([s], {'upload-failing', 'no-recovery-point'})
    report = status(s)[1]
    assert report['base_backup'] == 'warning' and any('413' in f['text'] for f in report['findings']), report
    assert len(re.findall(r'base backup upload is failing.*413', s.log())) == 1, s.log()[-3000:]
    s3.reject = lambda h, body: None
    expect_everywhere([s], set())


def test_the_first_change_log_failure_is_logged_at_once(t):
    s3 = TinyS3(t)
    s = t.server(args=['--backup-to', s3.url, '--backup-interval', '1s'])
    s.env = KEYS
    s.start()
    s.ctl('backup', 'wait')
    s3.reject = lambda h, body: h.command == 'PUT' and '/log/' in h.path and (403, b'<Error><Code>Nope</Code></Error>')
    until('log-failing is reported', lambda: ('log-failing', 'default') in problems(s))
    assert re.search('backup upload is failing.*403 Nope', s.log()), s.log()[-2000:]
    assert status(s)[1]['base_backup'] == 'ok'


def test_one_member_has_a_mistyped_path(t):
    c, url = cluster(t, interval_s=1)
    c.start()
    expect_everywhere(c.members, set())
    m3 = c.members[2]
    m3.stop()
    m3.args = ['--backup-to', f'{url}typo']
    m3.start()
    c.wait()
    expect_everywhere(c.members, {'no-access'})
    assert problems(c.members[0]) == {('no-access', 'm3')}
    (t.dir / 'storetypo').mkdir()  # the wrong fix
    until('other-repository is reported', lambda: problems(c.members[0]) == {('other-repository', 'm3')})
    m3.stop()
    m3.args = ['--backup-to', '']
    m3.start()
    c.wait()
    until('not-configured is reported', lambda: problems(m3) == {('not-configured', 'm3')})


def test_the_share_is_unmounted(t):
    """The empty mount point accepts uploads.  The status is not green until it holds a base backup."""
    c, url = cluster(t, interval_s=1, size=1)
    m = c.start().members[0]
    m.ctl('put', 'a', '1')
    m.ctl('backup', 'wait')
    (t.dir / 'store').rename(t.dir / 'unmounted')
    (t.dir / 'store').mkdir()
    until('the replaced repository is logged', lambda: status(m) and 'repository was replaced or emptied' in m.log(), secs=30)
    until('a healthy status', lambda: status(m)[0] == 0)
    m.ctl('backup', 'get', 'point.db', url)


@pytest.mark.nightly
@pytest.mark.parametrize('method', ['force-new-cluster', 'snapshot'])
def test_the_cluster_starts_from_older_data(t, method):
    c, url = cluster(t, interval_s=1, size=1)
    m = c.start().members[0]
    m.ctl('backup', 'wait')
    m.ctl('put', 'a', '1')
    m.ctl('backup', 'wait')
    m.ctl('snapshot', 'save', 'old.db')
    m.stop()
    shutil.copytree(m.data_dir, t.dir / 'old')
    c.start()
    m.ctl('put', 'b', '2')
    m.ctl('backup', 'wait')
    m.stop()
    shutil.rmtree(m.data_dir)
    if method == 'snapshot':
        t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', 'old.db', '--name', m.name, '--data-dir', str(m.data_dir),
               '--initial-cluster', c.initial_cluster(), '--initial-advertise-peer-urls', m.peer_url,
               '--initial-cluster-token', 'other', '--bump-revision', '1000000000', '--mark-compacted'])
    else:
        (t.dir / 'old').rename(m.data_dir)
        m.args = ['--force-new-cluster']
    c.start().ctl('backup', 'wait')
    expect_everywhere([m], {'writes-missing'})
    assert 'timeline 1 reaches revision 3, but matches this cluster only up to revision 2' in m.ctl('backup', 'status', ok=False)[0]
    assert m.ctl('doctor', ok=False)[2] == 1
    # The finding's advice works.
    m.ctl('backup', 'undelete', '--timeline', '1', '--to', '3', '--prefix', 'b', '--apply')
    assert m.ctl('get', 'b', '--print-value-only')[0] == '2\n'
    m.stop()
    m.args = []
    c.start().ctl('backup', 'wait')
    expect_everywhere([m], set())


def test_endpoints_of_different_clusters(t):
    c, _ = cluster(t, interval_s=1, size=1)
    m = c.start().members[0]
    part = t.part('other')
    (part.dir / 'store').mkdir()
    other = Cluster(part, size=1, token='other', args=['--backup-to', f'file://{part.dir}/store']).start()
    other.ctl('backup', 'wait')
    until('a healthy status', lambda: status(m)[0] == 0)
    out, err, rc = c.ctl('backup', 'status', members=[m, *other.members], ok=False)
    assert (out, rc) == ('', 1) and 'belong to different clusters' in err and other.members[0].url in err, (out, err)
    other.members[0].stop()
    c.ctl('backup', 'status', members=[m, *other.members])  # an endpoint that is down is skipped


def test_one_member_can_read_but_not_write(t):
    s3 = TinyS3(t)
    c = Cluster(t, args=['--backup-to', s3.url, '--backup-interval', '1s'])
    for m in c.members:
        m.env = {**KEYS, 'AWS_ACCESS_KEY_ID': m.name}
    c.start()
    c.ctl('backup', 'wait')
    idle = next(m for m in c.members if m.name != status(m)[1]['shipper'])
    s3.reject = lambda h, body: h.command == 'PUT' and f'={idle.name}/' in h.headers['Authorization'] and (403, b'')
    # sooner than the periodic check
    until('no-access is reported', lambda: problems(c.members[0]) == {('no-access', idle.name)}, secs=30)


@pytest.mark.nightly
def test_verified_under_steady_writes(t):
    """An upload takes longer than the interval, so one is in flight when the quorum hash arrives."""
    s3 = TinyS3(t)
    s3.reject = lambda h, body: time.sleep(1.1) if h.command == 'PUT' and '/log/' in h.path else None
    c = Cluster(t, size=1, args=['--backup-to', s3.url, '--backup-interval', '1s'])
    c.members[0].env = KEYS
    c.start()
    Writer(c.members[0], pause_s=0.01).start()
    until('a verification', lambda: 'checked' in status(c.members[0])[1])
    assert status(c.members[0])[1]['checked']['found'] == 'equal'


@pytest.mark.nightly
def test_lag_includes_the_backlog(t):
    """The backlog needs several segments. A segment that was built just now does not make its records recent."""
    s3 = TinyS3(t)
    c = Cluster(t, size=1, args=['--backup-to', s3.url, '--backup-interval', '1s'])
    m = c.members[0]
    m.env = KEYS
    c.start()
    until('a recovery point', lambda: status(m)[1]['revision'] > 0)
    uploads, started = threading.Semaphore(0), []
    t.at_end.append(lambda: uploads.release(100))

    def hold(handler, body):
        if handler.command == 'PUT' and '/log/' in handler.path:
            started.append(handler.path)
            uploads.acquire(timeout=HANG_S)
    s3.reject = hold
    for _ in range(24):
        m.ctl('put', 'k', input=os.urandom(500000).hex())
    written = time.monotonic()
    time.sleep(3)
    uploads.release(2)  # the first segment was built before the pause, and the second is built now
    until('the third segment', lambda: len(set(started)) >= 3)
    waited_ms = 1000 * (time.monotonic() - written)
    after = status(m)[1]
    assert 1 < after['revision'] < 25 and after['age_ms'] >= waited_ms, after


def test_verified_after_a_restart(t):
    """The process that uploaded the base backup ends before it is verified."""
    c, url = cluster(t, interval_s=3600, size=1)
    c.start()
    until('a base backup', lambda: newest(t, url))
    c.members[0].kill()
    c.members[0].args = ['--backup-interval', '1s']
    c.start()
    until('a verification', lambda: 'checked' in status(c.members[0])[1])


class UnverifiedPeer(Member):
    """Peer TLS without client certificates: members do not share their backup status."""

    @property
    def peer_url(self):
        return f'https://127.0.0.1:{self.peer_port}'


def test_members_that_do_not_share_their_status(t):
    c, url = cluster(t, interval_s=3600)
    c.members = [UnverifiedPeer(c, m.name, args=['--peer-auto-tls']) for m in c.members]
    c.start()
    until('one uploader', lambda: status(c.members[0])[0] == 0)
    follower, other = (m for m in c.members if m is not c.leader())
    assert re.search(r'problem="status-unknown",severity="note".*\} 2\n', follower.get('/metrics')[1])
    revision = c.json('put', 'a', '1')['header']['revision']
    follower.ctl('backup', 'wait', timeout=HANG_S)
    assert newest(t, url)[0][0] == revision
    other.stop()
    other.args += ['--backup-to', f'{url}typo']
    other.start()
    until('no-access is reported', lambda: problems(follower) == {('no-access', other.name)})


def test_a_slow_member_is_not_dialed_for_every_poll(t):
    """Found by the chaos test: on overloaded machines, the TLS handshakes of repeated polls kept a member from rejoining."""
    c, _ = cluster(t)
    c.start()
    slow = c.members[2]
    slow.kill()
    polls = 0
    with socket.create_server(('127.0.0.1', slow.peer_port)) as listener, contextlib.ExitStack() as stack:
        unread, start = [listener], time.monotonic()
        while time.monotonic() - start < 7 or not polls:  # accepts requests and never responds
            assert time.monotonic() - start < HANG_S, 'no poll arrived'
            for s in select.select(unread, [], [], 0.1)[0]:
                if s is listener:
                    unread.append(stack.enter_context(listener.accept()[0]))
                    continue
                unread.remove(s)
                with contextlib.suppress(ConnectionError):
                    polls += s.recv(4096).startswith(b'GET /cairn/backup ')
        assert polls <= 2 * (1 + (time.monotonic() - start) // 10)  # one per member and timeout
        until('the slow member counts as down', lambda: ('no-response', slow.name) in problems(c.members[0]))


def test_a_report_from_before_the_command_is_not_evidence(t):
    """A member relays its copies of the peers' reports. An old copy also hid the first upload of a new cluster."""
    c, _ = cluster(t, interval_s=3600)
    c.start()
    c.ctl('backup', 'wait')
    leader = c.leader()
    time.sleep(2)  # the next command renews the access checks, so the one after it could reuse them
    status(leader)
    busy = (leader, uploader(c))
    other = next(m for m in c.members if m not in busy)
    other.kill()
    assert problems(leader) == {('no-response', other.name)}


@pytest.mark.nightly
def test_a_change_of_uploader_is_not_an_alarm(t):
    c, _ = cluster(t, interval_s=3600)
    c.start()
    c.ctl('backup', 'wait')
    for restarts_all in (False, True) * 2:
        members = c.members if restarts_all else [uploader(c)]
        for m in members:
            m.stop()
        for m in members:
            m.start()
        c.wait()
        rc, report = status(members[0])
        assert rc == 0, report


@pytest.mark.nightly
def test_wait_does_not_wait_for_the_interval(t):
    c, url = cluster(t, interval_s=3600)
    c.start()
    c.ctl('backup', 'wait')
    for m in c.members:
        revision = c.json('put', 'a', m.name)['header']['revision']
        m.ctl('backup', 'wait', timeout=HANG_S)
        assert newest(t, url)[0][0] == revision


def check_mixed(t, other):
    """m1 runs the binary `other`. It is the first endpoint in the list, and is also queried alone."""
    repository = t.dir / 'store'
    repository.mkdir()
    c = Cluster(t, binary=[other, None, None])
    for m in c.members[other.name == 'etcd':]:
        m.args = ['--backup-to', f'file://{repository}', '--backup-interval', '1s']
    c.start()
    for members in (c.members, c.members, c.members, c.members[:1]):
        revision = c.json('put', 'a', '1')['header']['revision']
        c.ctl('backup', 'wait', members=members)
        assert newest(t, f'file://{repository}')[0][0] == revision
        until('a healthy status', lambda members=members: c.ctl('backup', 'status', members=members, ok=False)[2] == 0)


@pytest.mark.nightly
def test_etcd_among_the_endpoints(t):
    check_mixed(t, t.reference('3.6')['etcd'])


@pytest.mark.nightly
def test_the_previous_release_among_the_members(t):
    check_mixed(t, t.previous_release())
