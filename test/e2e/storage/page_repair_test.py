# SPDX-License-Identifier: Apache-2.0
"""Tests online page repair. The database of a running member suffers 1,000 bit flips and 200 lost, torn or
misdirected writes, in pages of all kinds. The member must detect them, never return wrong data, and repair the file.

Corruption that cannot be repaired is reported, and no snapshot that contains it is saved.
"""
import os
import random

import pytest

import bolt_file
from bolt_file import PAGE, wipe
from cairn_test import HANG_S, Server, until
from cluster import Cluster
from conditions import expect_condition

FLIPS, WRITES = 1000, 200
KEYS, VALUE, LEASES = 40_000, 1000, 60
DAMAGED, LOST = 'cairn_db_corrupt_pages_total', 'cairn_db_unrepaired_pages'


def lose(run, other, _):
    """Simulates a lost write: a stale but well-formed page under this page number."""
    return run[:8] + other[8:PAGE]


def tear(run, _, rng):
    return run[:512] + rng.randbytes(PAGE - 512)


def misplace(_, other, __):
    return other[:PAGE]


def flip(run, _, rng):
    bit, out = rng.randrange(len(run) * 8), bytearray(run)
    out[bit // 8] ^= 1 << bit % 8
    return out


def has_records(run):
    return run.bucket == b'key' and not run.is_branch


def corrupt(path, rng):
    """Corrupts the file. Bad writes go first to the few pages that are not record leaves. Returns {run: corrupted
    bytes}.
    """
    data = path.read_bytes()
    runs = bolt_file.runs(data)
    rng.shuffle(runs)
    runs.sort(key=has_records)
    assert len(runs) > FLIPS + WRITES and {b'lease', None} <= {r.bucket for r in runs[:WRITES]}, len(runs)
    corruptions = [(lose, tear, misplace)[i % 3] for i in range(WRITES)] + [flip] * FLIPS
    corrupted = {}
    with open(path, 'r+b') as f:
        for run, corruption in zip(runs, corruptions):
            other = rng.choice(runs[len(corruptions):])
            was = data[run.page * PAGE:(run.page + run.pages) * PAGE]
            corrupted[run] = corruption(was, data[other.page * PAGE:(other.page + 1) * PAGE], rng)
            os.pwrite(f.fileno(), corrupted[run], run.page * PAGE)
    return corrupted


def metric(http, name):
    return sum(float(line.split()[-1]) for line in http.get('/metrics')[1].splitlines() if line.startswith(name))


def is_intact(t, path, corrupted):
    """Returns whether the file passes the consistency check and no reachable page still has its corrupted content."""
    data, copy = path.read_bytes(), t.dir / 'copy.db'
    copy.write_bytes(data)
    return (t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(copy)], ok=False)[2] == 0
            and not any(r in corrupted and data.startswith(corrupted[r], r.page * PAGE) for r in bolt_file.runs(data)))


def filled(t, *args):
    """Starts and fills a cluster. Returns (cluster, first member, client of its metrics port). The first member gets
    `args`.
    """
    c = Cluster(t, is_tls=True)
    m, http = c.members[0], Server(t)
    m.args = ['--listen-metrics-urls', http.url, *args]
    c.start()
    t.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', m.endpoint, *c.flags()[:-2], '--op', 'fill',
           '--keys', str(KEYS), '--value', str(VALUE), '--batch', '10', '--count', str(KEYS // 10), '--streams', '2'])
    return c, m, http


def oldest_leaves(path):
    """Returns the leaves under the first branch of the key bucket, which the page cache evicted long ago."""
    leaves = [r for r in bolt_file.runs(path.read_bytes()) if has_records(r)]
    return [r for r in leaves if r.parent == leaves[-1].parent]


@pytest.mark.nightly
def test_all_corrupt_pages_are_repaired(t):
    c, m, http = filled(t)
    for _ in range(LEASES):  # too many for an inline bucket
        c.ctl('lease', 'grant', '3600')
    healthy = c.assert_equal()  # also ensures that all data is on disk
    want = c.ctl('get', '', '--prefix', members=c.members[1:])[0]
    path = m.data_dir / 'member/snap/db'
    corrupted = corrupt(path, random.Random(1))

    def is_served():
        out, _, rc = c.ctl('--command-timeout', f'{HANG_S}s', 'get', '', '--prefix', '--consistency', 's', members=[m], ok=False)
        assert rc != 0 or out == want, 'the member served corrupt data'
        return rc == 0
    until('all keys are served', is_served, 5 * HANG_S)
    until('the file is intact', lambda: is_intact(t, path, corrupted), 5 * HANG_S)
    assert is_served()
    # Other pages may be rewritten from memory, together with a leaf below them, before they are ever read.
    found, leaves = metric(http, DAMAGED), sum(has_records(r) for r in corrupted)
    assert leaves <= found <= len(corrupted), (leaves, found)
    assert f'{path}: page ' in m.log()
    print(f'{len(corrupted)} extents were corrupted, {leaves} of them leaves with records; {found:.0f} were reported')
    assert c.assert_equal() == healthy
    m.kill()
    m.start()  # startup reads the whole file and would fail on corruption
    c.wait()
    assert is_served() and metric(http, DAMAGED) == 0


def test_all_leaves_of_a_branch_are_repaired_while_idle(t):
    c, m, http = filled(t)
    healthy = c.assert_equal()
    path, saved = m.data_dir / 'member/snap/db', t.dir / 'saved.db'
    leaves = oldest_leaves(path)
    wipe(path, [r.page for r in leaves])
    # the member has not detected the corruption yet
    _, err, rc = c.ctl('snapshot', 'save', str(saved), members=[m], ok=False)
    if rc == 0:  # the first attempt found the corruption, and the retry came after the repair
        assert metric(http, DAMAGED) == len(leaves) and metric(http, LOST) == 0, err
        t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(saved)])
        saved.unlink()
    else:
        assert 'database of this member is corrupt' in err and not list(t.dir.glob('saved.db*')), err
    c.ctl('endpoint', 'hashkv', members=[m], ok=False)
    until('all pages are repaired', lambda: metric(http, DAMAGED) == len(leaves) and metric(http, LOST) == 0, HANG_S)
    until('a snapshot can be saved', lambda: c.ctl('snapshot', 'save', str(saved), members=[m], ok=False)[2] == 0, HANG_S)
    t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(saved)])
    assert c.assert_equal() == healthy


def test_a_list_waits_for_the_repair(t):
    c, m, http = filled(t)
    c.assert_equal()
    everything = ('--command-timeout', f'{HANG_S}s', 'get', '', '--prefix', '--consistency', 's')
    want = c.ctl(*everything, members=c.members[1:])[0]
    path = m.data_dir / 'member/snap/db'
    wipe(path, [r.page for r in oldest_leaves(path)[:3]])
    assert c.ctl(*everything, members=[m])[0] == want
    assert metric(http, DAMAGED) == 3


def with_corrupt_branch(t, *args, leaves=slice(0)):
    """Restarts the first member with `args` and a corrupt branch page, which no peer can supply. `leaves` selects corrupt leaves."""
    c, m, http = filled(t, '--index-file-mb', '1')
    c.assert_equal()
    # A compaction waits for a current index file, so the next start reads only the last records.
    c.ctl('compaction', '--physical', str(c.json('put', 'a', '1')['header']['revision']), members=[m])
    m.stop()
    m.args += args
    path = m.data_dir / 'member/snap/db'
    wipe(path, [oldest_leaves(path)[0].parent, *[r.page for r in bolt_file.runs(path.read_bytes()) if has_records(r)][leaves]])
    m.start()
    return c, m, http


@pytest.mark.nightly
def test_a_corrupt_leader_transfers_leadership_when_a_snapshot_is_needed(t):
    c, m, http = with_corrupt_branch(t, '--snapshot-count', '10', '--snapshot-catchup-entries', '1')
    lagging, rest = c.members[2], c.members[:2]
    until('the member detects the corruption', lambda: 'detected corrupt pages' in m.log())
    lagging.stop()
    member_id = until('the member ID', lambda: c.status([m]).get(m.url))['header']['member_id']
    until('the member is the leader',
          lambda: c.ctl('move-leader', f'{member_id:x}', members=rest, ok=False)[2] == 0 or c.leader() is m)
    for i in range(50):
        c.ctl('put', 'a', str(i), members=rest)
    lagging.start()
    c.wait([lagging])
    assert 'the database of this leader is corrupt' in m.log()


@pytest.mark.nightly
def test_other_repairs_do_not_delay_the_report_of_an_unrepairable_page(t):
    """The throttled scrub needs a minute for the file, and keeps finding leaves that peers can repair."""
    _, m, _ = with_corrupt_branch(t, '--background-io-mb', '1', leaves=slice(-150, 600, -100))  # startup reads the newest
    m.until('the member reports that repair failed', lambda: 'restart this member' in m.log(), 2 * HANG_S)
    assert 'rebuilt the freelist' not in m.log().partition('restart this member')[0]
    m.wait_for_log('requested records from other members')


@pytest.mark.nightly
def test_unrepairable_page_is_reported_and_fixed_by_a_restart(t):
    c, m, http = with_corrupt_branch(t)
    saved = t.dir / 'saved.db'
    until('the member reports that repair failed', lambda: 'restart this member' in m.log(), 2 * HANG_S)
    status, text = http.get('/readyz')[:2]
    assert status == 503 and 'restart this one' in text and http.get('/livez')[0] == 200 and metric(http, LOST) == 1, text
    assert 'has corrupt pages that could not be repaired' in ''.join(c.ctl('endpoint', 'health', members=[m], ok=False)[:2])
    member_args = {'http': http, 'ctl': lambda *a, **kw: c.ctl(*a, members=[m], **kw)}
    expect_condition(m, 'corrupt_pages_unrepaired', **member_args)
    expect_condition(m, 'corrupt_pages_found', **member_args)
    assert '#corrupt_pages_unrepaired' in c.ctl('doctor', ok=False)[0]
    _, err, rc = c.ctl('snapshot', 'save', str(saved), ctl='etcdctl', members=[m], ok=False)
    assert rc != 0 and 'use another member' in err and not saved.exists(), err
    c.ctl('snapshot', 'save', str(saved), ctl='etcdctl')  # with all three endpoints
    t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(saved)])
    m.kill()
    m.start()
    c.wait().assert_equal()
    assert http.get('/readyz')[0] == 200 and not (m.data_dir / 'member/cairn/repair-wanted').exists()
