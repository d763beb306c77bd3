"""Tests disks that are rolled back to an older state. One rolled-back member detects it. Two cause a log conflict on
the third member. A member that detects either case stops serving.
"""
import shutil
import time

from cairn_test import HANG_S
from cluster import Cluster

ELECTIONS_MAX = 30


def cluster(t):
    """Starts three members, copies their data directories, and then writes more keys."""
    c = Cluster(t, 3).start()
    c.ctl('put', 'before', '1')
    c.wait()
    for m in c.members:
        m.kill()
        shutil.copytree(m.data_dir, f'{m.data_dir}.copy')
    for m in c.members:
        m.start()
    c.wait()
    for i in range(40):
        c.ctl('put', f'k{i}', 'first history')
    c.assert_equal()
    return c


def roll_back_disk(m):
    shutil.rmtree(m.data_dir)
    shutil.copytree(f'{m.data_dir}.copy', m.data_dir)


def term_of(c, members):
    return max(s['raftTerm'] for s in c.status(members).values())


def failed_exit_log(m):
    m.process.wait(HANG_S)
    assert m.process.returncode != 0
    return m.log()


def test_minority_rollback_is_detected(t):
    """The leader relies on entries that the member has lost, so the member exits. The others continue without data
    loss.
    """
    c = cluster(t)
    leader = c.leader()
    old = next(m for m in c.members if m is not leader)
    others = [m for m in c.members if m is not old]
    old.kill()
    roll_back_disk(old)
    old.start()
    log = failed_exit_log(old)
    assert 'rolled back to' in log and 'no longer has it' in log, log[-2000:]
    c.ctl('put', 'after', '1', members=others)
    assert c.json('get', 'k', '--prefix', '--keys-only', members=others)['count'] == 40


def test_majority_rollback_is_detected(t):
    """Two rolled-back members form a quorum and write a second history. The third exits instead of serving the first
    one.
    """
    c = cluster(t)
    last = c.members[2]
    rolled_back = c.members[:2]
    before = term_of(c, c.members)
    for m in c.members:
        m.kill()
    for m in rolled_back:
        roll_back_disk(m)
    for _ in range(ELECTIONS_MAX):  # the conflict is detectable only in a term that the first history never reached
        for m in rolled_back:
            m.start()
        c.wait(rolled_back)
        if term_of(c, rolled_back) > before:
            break
        for m in rolled_back:
            m.kill()
    c.ctl('put', 'k0', 'second history', members=rolled_back)
    last.start()
    while last.is_running():
        r = c.ctl('get', 'k1', '--command-timeout', '1s', members=[last], ok=False)
        assert 'first history' not in r[0], 'it served the conflicting history'
        time.sleep(0.05)
    log = failed_exit_log(last)
    assert 'rolled back to' in log and 'two histories' in log, log[-2000:]
    c.ctl('put', 'k1', 'second history', members=rolled_back)
    # After a restart, the member detects the conflict again.
    last.start()
    failed_exit_log(last)
