# SPDX-License-Identifier: Apache-2.0
"""Tests the start of a member whose newest WAL segment has a zeroed sector, or whose disk is full."""
import json
import os
import subprocess

import pytest

from cairn_test import HANG_S, Skip, b64, until
from cluster import Cluster
from conditions import expect_cleared, expect_condition
from http_raw import post

SECTOR = 512
NO_COMMIT = ['--backend-batch-interval', '1h']  # the database must not know the last entries


def newest_segment(data_dir):
    return max(data_dir.glob('member/wal/*.wal'))


def zero_sector_of(segment, text):
    """Zeroes a sector inside the value that consists of `text`."""
    with open(segment, 'r+b') as f:
        f.seek((f.read(4 << 20).index(text.encode() * 100) // SECTOR + 1) * SECTOR)
        f.write(bytes(SECTOR))


def end_of_records(segment):
    with open(segment, 'rb') as f:
        return (len(f.read(4 << 20).rstrip(b'\0')) + 7) // 8 * 8


def tear_with_records_after_it(segment):
    """Appends what a power cut can leave of one write: a missing sector, followed by intact records."""
    end = end_of_records(segment)
    with open(segment, 'r+b') as f:
        records = f.read(end)
        f.seek((end // SECTOR + 2) * SECTOR)
        f.write(records[:200])


def recover(t, data_dir, *args, ok=True):
    return t.run([str(t.bin('cairnutl')), 'recover', str(data_dir), *args], ok=ok)


def test_a_follower_does_not_vote_with_a_shortened_log(t):
    c = Cluster(t, args=NO_COMMIT).start()
    leader = c.leader()
    damaged, stale = (m for m in c.members if m is not leader)
    stale.kill()
    for i in range(8):
        c.ctl('put', f'k{i}', f'v{i}' * 1000, members=[leader])
    leader.kill()
    damaged.kill()
    segment = newest_segment(damaged.data_dir)
    zero_sector_of(segment, 'v4')
    before = segment.read_bytes()
    log = damaged.failed_start()
    assert 'although it had been synced' in log and 'replace the member' in log, log[-3000:]
    _, err, rc = recover(t, damaged.data_dir, str(t.dir / 'recovered.db'), ok=False)
    assert rc == 1 and 'The WAL is damaged at offset' in err, err
    assert segment.read_bytes() == before
    c.wait([leader.start(), stale.start()])
    assert c.json('get', '--prefix', 'k', members=[stale])['count'] == 8


def test_a_power_cut_of_all_members_is_reported(t):
    c = Cluster(t).start()
    c.ctl('put', 'a', '1')
    for m in c.members:
        m.kill()
    for m in c.members:
        tear_with_records_after_it(newest_segment(m.data_dir))
    m = c.members[0]
    out = recover(t, m.data_dir, str(t.dir / 'recovered.db'))[0]
    assert 'all data' not in out and 'the last writes may be missing' in out, out
    assert c.start().json('get', 'a')['count'] == 1
    expect_condition(m, 'wal_records_removed')
    m.kill()
    assert json.loads(recover(t, m.data_dir, '-w', 'json')[0])['may_lack_writes']
    (saved,) = m.data_dir.glob('member/wal/*.wal.removed-*')
    saved.rename(t.dir / saved.name)
    c.wait([m.start()])
    expect_cleared(m, 'wal_records_removed')


def server_on_small_disk(t, *args):
    """Returns a server whose data directory is a tmpfs that outlives it. `.disk` is its path from outside."""
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    s = t.server(args=args)
    s.data_dir.mkdir()
    script = f'mount -t tmpfs -o size=200m none "$0" && touch "$0/../mounted" && exec sleep {HANG_S * 5}'
    holder = subprocess.Popen(['unshare', '-m', 'sh', '-c', script, str(s.data_dir)])
    t.processes.append(holder)
    until('the mount', (t.dir / 'mounted').exists)
    s.disk = s.data_dir = t.dir / 'disk'
    s.data_dir.symlink_to(f'/proc/{holder.pid}/root{t.dir}/{s.name}.etcd')
    return s


def fill_disk(t, s):
    """Also takes all space that is freed later, as the program that filled the disk would."""
    t.run(['dd', 'if=/dev/zero', f'of={s.disk}/filler', 'bs=4096'], ok=False)
    script = 'import os, sys, time\nf = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)\nend = time.time() + 300\n' \
             'while time.time() < end:\n    try: os.write(f, bytes(4096))\n    except OSError: time.sleep(0.001)'
    filler = subprocess.Popen(['python3', '-c', script, f'{s.disk}/filler'])
    t.processes.append(filler)
    return filler


def free_disk(s, filler):
    filler.kill()
    filler.wait()
    (s.disk / 'filler').unlink()


@pytest.mark.nightly
@pytest.mark.parametrize('tail', ['clean', 'torn', 'records', 'short'])
def test_restart_on_a_full_disk(t, tail):
    s = server_on_small_disk(t).start()
    s.ctl('put', 'a', '1')
    s.kill()
    segment = newest_segment(s.disk)
    if tail == 'torn':
        with open(segment, 'r+b') as f:
            f.seek(end_of_records(segment))
            f.write((2048).to_bytes(8, 'little') + b'torn')
    elif tail == 'records':
        tear_with_records_after_it(segment)
    elif tail == 'short':  # as version 0.2.0 left it after a failed start
        os.truncate(segment, end_of_records(segment))
    for spare in s.disk.glob('member/wal/*.tmp'):
        spare.unlink()
    filler = fill_disk(t, s)
    s.start(wait=False)
    if tail in ('clean', 'torn'):
        s.wait_listening()
        expect_condition(s, 'disk_full')
    else:
        until('the member waits', lambda: s.log().count('the disk is full; the member starts when there is space') > 1)
    assert 'corrupt' not in s.log().replace('corrupt-check', '') and 'replace the member' not in s.log(), s.log()[-3000:]
    free_disk(s, filler)
    s.wait_ready()
    until('a write', lambda: post(s.client_port, '/v3/kv/put', {'key': b64('b'), 'value': b64('2')}).status == 200)
    assert s.json('get', 'a')['count'] == 1
