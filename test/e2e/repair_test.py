#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""A member whose database is damaged gets another's when it starts, and nobody helps; where that cannot or must not be, it says
why and leaves its files as they are."""
import pathlib
import shutil
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / 'lib'))
import bolt_file  # noqa: E402
from bolt_file import PAGE, wipe  # noqa: E402
from cairn_test import HANG_S, main, until  # noqa: E402
from cluster import Cluster  # noqa: E402

KEYS = 3000
REPAIRED = "another member's database has taken the place"


def fill(t, c, prefix):
    t.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', c.leader().endpoint, *c.flags()[:-2], '--op', 'put',
           '--prefix', prefix, '--keys', str(KEYS), '--count', str(KEYS)])


def stopped(t, **how):
    """A cluster with keys, and a member of it that was killed."""
    c = Cluster(t, **how).start()
    fill(t, c, 'before/')
    c.assert_equal()
    c.members[0].kill()
    return c, c.members[0]


def db(m):
    return m.data_dir / 'member/snap/db'


def records(m, is_branch):
    return next(r.page for r in bolt_file.runs(db(m).read_bytes()) if r.bucket == b'key' and r.is_branch == is_branch)


def comes_back(c, m):
    """As the member that it was: with it and one other there is a quorum."""
    before = m.log().count(REPAIRED)
    m.start()
    c.wait()
    assert m.log().count(REPAIRED) == before + 1, m.log()[-3000:]
    c.assert_equal()
    other = c.members[1]
    other.kill()
    until('a write', lambda: c.ctl('put', 'with', 'it', members=[m], ok=False)[2] == 0)
    other.start()
    c.wait()


def ends(m, why):
    before = db(m).read_bytes()
    m.start()
    assert m.process.wait(HANG_S) == 1 and why in m.log() and str(db(m)) in m.log().splitlines()[-1], m.log()[-3000:]
    assert db(m).read_bytes() == before and REPAIRED not in m.log()


def test_whatever_is_damaged(t):
    c, m = stopped(t, is_tls=True, args=['--snapshot-count', '500'])
    ways = [lambda: wipe(db(m), [records(m, False)]), lambda: wipe(db(m), [records(m, True)]), lambda: wipe(db(m), [0, 1]),
            lambda: db(m).write_bytes(db(m).read_bytes()[:5 * PAGE]), db(m).unlink]
    for i, spoil in enumerate(ways):
        spoil()
        damaged = db(m).read_bytes() if db(m).exists() else None
        if i % 2 == 0:  # else its log has all that the others have
            fill(t, c, f'meanwhile/{i}/')
        comes_back(c, m)
        assert damaged is None or (m.data_dir / 'member/cairn/db.damaged').read_bytes() == damaged
        m.kill()
    m.start()
    c.wait().assert_equal()
    assert m.log().count(REPAIRED) == len(ways)


def test_flags_do_not_know_the_others_and_nobody_leads(t):
    c, m = stopped(t)
    m.initial = ('new', f'{m.name}={m.peer_url}')  # as kubeadm leaves the first one
    c.members[2].kill()
    wipe(db(m), [0, 1])
    m.start()
    c.wait(c.members[:2]).assert_equal(c.members[:2])
    assert REPAIRED in m.log()


def test_two_at_once(t):
    c, m = stopped(t)
    c.members[1].kill()
    for damaged in c.members[:2]:
        wipe(db(damaged), [0, 1])
        damaged.start()
    c.wait().assert_equal()
    assert c.json('get', 'before/', '--prefix', '--limit', '1')['count'] > KEYS // 2


def test_nobody_is_there(t):
    c, m = stopped(t)
    for other in c.members[1:]:
        other.kill()
    wipe(db(m), [0, 1])
    ends(m, 'no other member has called')


def test_the_only_member(t):
    c, m = stopped(t, size=1)
    wipe(db(m), [0, 1])
    ends(m, 'this is the only member')


def test_it_is_not_wanted(t):
    c, m = stopped(t)
    wipe(db(m), [0, 1])
    m.args = ['--repair=false']
    ends(m, 'cannot open the database')
    assert 'are asked' not in m.log()


def test_a_log_that_has_lost_its_end_promises_nothing(t):
    c, m = stopped(t)
    wal, old = m.data_dir / 'member/wal', t.dir / 'old-wal'
    shutil.copytree(wal, old)
    m.start()
    c.wait()
    fill(t, c, 'later/')
    c.assert_equal()
    m.stop()
    shutil.rmtree(wal)
    old.rename(wal)
    wipe(db(m), [records(m, False)])
    ends(m, 'the WAL has lost its end, too')


if __name__ == '__main__':
    main(globals())
