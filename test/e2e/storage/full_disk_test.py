"""Recovery when the database itself has filled its disk, and the size that Status reports."""
import json
import os
import pathlib
import signal
import time
import urllib.error
import urllib.request

import pytest

from cairn_test import HANG_S, Skip, b64, until
from cluster import Cluster
from conditions import active_conditions, expect_cleared, expect_condition

MIB = 1 << 20
FULL = 'the disk of this member is full'


def on_small_disk(t, size_mib, *args):
    """Starts a server whose data directory is a tmpfs in a private mount namespace. `.disk` is its path from
    outside.
    """
    return start_on_small_disk(t, t.server(args=args), size_mib)


def start_on_small_disk(t, s, size_mib):
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    s.data_dir.mkdir()
    script = f'mount -t tmpfs -o size={size_mib}m none "$0" && exec "$@"'
    command = ['unshare', '-m', 'sh', '-c', script, str(s.data_dir), *s.command()]
    s.command = lambda: command
    s.start()
    s.disk = pathlib.Path(f'/proc/{s.process.pid}/root{s.data_dir}')
    return s


def post(s, path, body):
    """Sends a JSON request. Returns the error text, or '' on success."""
    try:
        urllib.request.urlopen(f'{s.url}/v3/{path}', json.dumps(body).encode(), timeout=HANG_S).close()
        return ''
    except urllib.error.HTTPError as e:
        return e.read().decode()


def fill(s, value_bytes, keys_per_txn=1):
    """Writes until the member rejects writes persistently. It may first recover by purging WAL segments."""
    value = b64('x' * value_bytes)

    def write(n):
        puts = [{'request_put': {'key': b64(f'k/{n % 2}/{n:06}/{i:03}'), 'value': value}} for i in range(keys_per_txn)]
        return post(s, 'kv/txn', {'success': puts})
    rejections = 0
    for n in range(20000):
        error = write(n)
        assert not error or FULL in error, error
        rejections = rejections + 1 if error else 0
        if rejections == 30:
            return
        time.sleep(0.1 if error else 0)
    raise AssertionError('the disk never filled')


def delete_and_compact(s, prefix):
    s.ctl('compaction', '--physical', str(s.json('del', '--prefix', prefix)['header']['revision']))


def free_bytes(s):
    st = os.statvfs(s.disk)
    return st.f_bavail * st.f_frsize


def recovers(s):
    before = free_bytes(s)
    delete_and_compact(s, 'k/0/')  # every other record, so that the compaction has to rewrite leaves
    delete_and_compact(s, 'k/1/')
    s.ctl('defrag')
    until('the file is truncated', lambda: (s.disk / 'member/snap/db').stat().st_size < 4 * MIB)
    s.wait_ready()
    expect_cleared(s, 'disk_nearly_full')
    s.ctl('put', 'a', '1')
    return free_bytes(s) - before


@pytest.mark.nightly
def test_no_space_for_the_leaders_snapshot(t):
    c = Cluster(t, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '1'])
    small, *others = c.members
    small.args = ['--wal-dir', str(t.dir / 'wal')]
    start_on_small_disk(t, small, 16)
    for m in others:
        m.start()
    c.wait()
    filler = small.disk / 'filler'
    filler.write_bytes(bytes(12 * MIB))
    small.process.send_signal(signal.SIGSTOP)
    for m in others:  # closes the streams, which would buffer entries for the paused member
        m.kill()
        m.start()
    c.wait(others)
    for i in range(30):
        assert post(others[0], 'kv/put', {'key': b64(f'k{i}'), 'value': b64('x' * 200000)}) == ''
    small.process.send_signal(signal.SIGCONT)
    assert 'no space left' in json.dumps(expect_condition(small, 'snapshot_save_failing'))
    filler.unlink()
    expect_cleared(small, 'snapshot_save_failing')
    c.wait().assert_equal()


@pytest.mark.nightly
def test_database_on_its_own_disk(t):
    s = on_small_disk(t, 24, '--wal-dir', str(t.dir / 'wal'))
    fill(s, 4000, 2)
    expect_condition(s, 'disk_nearly_full')  # which fails neither /readyz nor /health
    kube = {'success': [{'request_put': {'key': b64('compact_rev_key'), 'value': b64('7')}}]}
    kube_error = post(s, 'kv/txn', kube)
    assert recovers(s) > 15 * MIB
    assert kube_error == '', kube_error


def test_database_and_wal_on_one_disk(t):
    s = on_small_disk(t, 200)
    # Either the WAL or the database runs out of space first, and a late purge can free some again.
    until('the member reports its disk', lambda: fill(s, 500_000) or active_conditions(s) & {'disk_full', 'disk_nearly_full'})
    recovers(s)


@pytest.mark.nightly
def test_more_tombstones_than_space(t):
    s = on_small_disk(t, 8, '--wal-dir', str(t.dir / 'wal'))
    fill(s, 1, 100)
    _, err, rc = s.ctl('del', '--prefix', 'k/', ok=False)
    assert rc != 0 and 'delete smaller ranges' in err, err
    for prefix in ('k/0/0000', 'k/1/0000', 'k/0/0001', 'k/1/0001', 'k/0/0002', 'k/1/0002'):
        delete_and_compact(s, prefix)
    s.wait_ready()
    s.ctl('put', 'a', '1')


def test_another_program_fills_the_disk(t):
    """Nothing can be committed, so maintenance must fail clearly instead of waiting."""
    s = on_small_disk(t, 16, '--wal-dir', str(t.dir / 'wal'), '--backend-batch-interval', '5s')
    revision = s.json('put', 'a', '1')['header']['revision']
    assert post(s, 'kv/put', {'key': b64('b'), 'value': b64('x' * 500_000)}) == ''
    t.run(['dd', 'if=/dev/zero', f'of={s.disk}/filler', 'bs=4096'], ok=False)
    until('a failed commit', lambda: 'no disk space for the database' in s.log())
    for command in (['defrag'], ['compaction', str(revision)], ['endpoint', 'hashkv'], ['snapshot', 'save', str(t.dir / 'x')]):
        out, err, rc = s.ctl(*command, '--command-timeout=20s', ok=False)
        assert rc != 0 and FULL in out + err, (command, out, err)
    assert 'free space on the disk' in expect_condition(s, 'disk_full')[0]['what']
    (s.disk / 'filler').unlink()
    s.wait_ready()
    s.ctl('defrag')


@pytest.mark.nightly
def test_reported_size_after_a_restart(t):
    s = t.server().start()
    for i in range(80):
        assert post(s, 'kv/put', {'key': b64(f'k/{i}'), 'value': b64('x' * MIB)}) == ''
    s.ctl('del', '--prefix', 'k/')
    s.ctl('compaction', '--physical', str(s.json('put', 'a', '1')['header']['revision']))
    for i in range(3):  # each commit can drop free pages from the end of the database
        s.ctl('put', 'a', str(i))
        s.stop()
        status = s.start().json('endpoint', 'status')[0]['Status']
        assert (s.data_dir / 'member/snap/db').stat().st_size - status['dbSize'] <= 32 * MIB, status
    assert status['dbSizeInUse'] < MIB, status
