# SPDX-License-Identifier: Apache-2.0
"""A member whose stored data differs from the majority stops serving, and a leader with a corrupt page does not
block a follower.  test/unit/node/integrity_test.c has further cases."""
import base64
import pathlib
import shutil
import subprocess
import urllib.error
import urllib.request

import pytest

import bolt_file
from bolt_file import db, forge
from cairn_test import HANG_S, Skip, until
from cluster import Cluster
from conditions import active_conditions, expect_cleared, expect_condition

VALUE = 'the value that was written'
LOG_MIB = 8  # LIMIT_RAFT_LOG_BYTES
REJECTED = 'differs from the majority'


def get(m):
    """The JSON response to a serializable get of the key `k`, or the error."""
    try:
        with urllib.request.urlopen(m.url + '/v3/kv/range', b'{"key": "aw==", "serializable": true}', HANG_S) as r:
            return r.read().decode()
    except urllib.error.HTTPError as e:
        return e.read().decode()
    except OSError as e:
        return str(e)


def test_a_diverged_member_stops_serving_until_it_is_resynced(t):
    c = Cluster(t).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    m, witness, late = c.members
    want = base64.b64encode(VALUE.encode()).decode()
    m.stop()
    late.stop()
    forge(db(m), VALUE.encode())
    m.start()
    c.wait([m, witness])
    expect_condition(m, 'data_disputed')
    assert REJECTED not in get(m) and want in get(witness)
    watch = subprocess.Popen([str(t.bin('cairnctl')), *c.flags([m]), 'watch', 'k', '--rev', '1', '--hex'], stdout=subprocess.PIPE,
                             stderr=subprocess.DEVNULL, bufsize=0)
    t.processes.append(watch)
    assert watch.stdout.readline() == b'PUT\n'

    late.start()
    until('the member stops serving', lambda: REJECTED in get(m))
    expect_condition(m, 'data_diverged')
    assert REJECTED in c.ctl('snapshot', 'save', str(t.dir / 'saved.db'), ctl='etcdctl', members=[m], ok=False)[1]
    c.wait([witness, late]).ctl('del', 'k', members=[witness])
    for _ in range(10):
        c.ctl('put', 'k', VALUE, members=[m, witness])  # cairnctl skips the diverged member
    assert c.ctl('alarm', 'list', members=[witness])[0] == '' and want in get(witness)
    c.assert_equal([witness, late])
    watch.kill()
    assert b'DELETE' not in watch.stdout.read()

    m.kill()
    m.args = ['--repair=false']
    m.start()
    until('the restarted member still rejects reads', lambda: REJECTED in get(m))
    m.kill()
    m.args = []
    m.start()
    c.wait().assert_equal()
    assert want in get(m) and not (m.data_dir / 'member/cairn/repair-wanted').exists()
    expect_cleared(witness, 'data_disputed')


@pytest.mark.nightly
def test_disputed_data_is_not_copied(t):
    c = Cluster(t, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '1']).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    diverged, correct, late = c.members
    late.stop()
    diverged.stop()
    forge(db(diverged), VALUE.encode())
    diverged.start()
    c.wait([diverged, correct])
    for i in range(40):
        c.ctl('put', f'x{i}', '1', members=[correct])
    for m in (diverged, correct):
        expect_condition(m, 'data_disputed')
    late.start(wait=False)
    until('the snapshot is withheld', lambda: 'not sending a snapshot' in diverged.log() + correct.log())
    assert 'sending database snapshot' not in diverged.log() + correct.log()

    diverged.stop()  # "Resolve a dispute" in docs/how-to/repair-corruption.md
    correct.stop()
    correct.start(wait=False)
    c.wait([correct, late]).assert_equal([correct, late])
    assert base64.b64encode(VALUE.encode()).decode() in get(late)


@pytest.mark.nightly
def test_a_diverged_member_does_not_dispute_a_correct_one(t):
    c = Cluster(t).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    diverged, correct, absent = c.members
    diverged.stop()
    forge(db(diverged), VALUE.encode())
    diverged.start()
    until('the member stops serving', lambda: REJECTED in get(diverged))
    absent.stop()
    correct.stop()
    correct.args = ['--log-level=debug']
    correct.start()
    c.wait([correct])
    until('a divergence check',
          lambda: 'no peer is available for comparison' in correct.log() or 'data_disputed' in active_conditions(correct))
    assert 'data_disputed' not in active_conditions(correct)
    diverged.stop()
    diverged.start()  # resyncs from the only other member that runs
    c.wait([diverged, correct]).assert_equal([diverged, correct])


@pytest.mark.nightly
def test_removing_the_wrong_member_ends_a_dispute(t):
    c = Cluster(t, size=2, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '1']).start()
    c.ctl('put', 'k', VALUE)
    for i in range(40):
        c.ctl('put', f'x{i}', '1')
    c.assert_equal()
    diverged, correct = c.members
    diverged_id = c.status([diverged])[diverged.url]['header']['member_id']
    diverged.stop()
    forge(db(diverged), VALUE.encode())
    diverged.start()
    expect_condition(correct, 'data_disputed')
    # The replacement is added before the next comparison, so that one does not find a single member.
    until('the removal', lambda: c.ctl('member', 'remove', f'{diverged_id:x}', members=[correct], ok=False)[2] == 0)
    diverged.kill()
    shutil.rmtree(diverged.data_dir)
    until('the addition', lambda: c.ctl('member', 'add', diverged.name, '--peer-urls', diverged.peer_url,
                                        members=[correct], ok=False)[2] == 0)
    diverged.initial = ('existing', c.initial_cluster())
    diverged.start()
    expect_cleared(correct, 'data_disputed')
    c.wait().assert_equal()


@pytest.mark.nightly
def test_divergence_is_recorded_on_a_full_disk(t):
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    c = Cluster(t).start()
    c.ctl('put', 'k', VALUE)
    c.assert_equal()
    m = c.members[0]
    m.stop()
    forge(db(m), VALUE.encode())
    directory = m.data_dir / 'member/cairn'
    directory.mkdir(exist_ok=True)
    script = 'mount -t tmpfs -o size=4k none "$0" && echo > "$0/filler" && exec "$@"'
    command = ['unshare', '-m', 'sh', '-c', script, str(directory), *m.command()]
    m.command = lambda: command
    m.start()
    until('the repair-wanted file', pathlib.Path(f'/proc/{m.process.pid}/root{directory}/repair-wanted').exists)


def test_a_new_member_ignores_an_old_repair_note(t):
    s = t.server()
    note = s.data_dir / 'member/cairn/repair-wanted'
    note.parent.mkdir(parents=True)
    note.touch()
    s.start().ctl('put', 'k', VALUE)
    assert not note.exists()


def test_a_leader_with_a_corrupt_wal_does_not_block_a_follower(t):
    c = Cluster(t).start()
    leader = c.leader()
    lagging, other = [m for m in c.members if m is not leader]
    lagging.stop()
    c.ctl('put', 'k', VALUE, members=[leader])
    for i in range(LOG_MIB + 4):  # the first entries leave the leader's memory
        c.ctl('put', 'large', members=[leader], input='v' * (1 << 20))
    for segment in (leader.data_dir / 'member/wal').glob('*.wal'):
        with open(segment, 'r+b') as f:
            if (at := f.read().find(VALUE.encode())) >= 0:
                f.seek(at)
                f.write(b'garbage')
    lagging.start()
    c.wait([lagging]).assert_equal()
    expect_condition(leader, 'wal_corrupt')
    until('another member is the leader', lambda: c.leader() is not leader)


def test_a_leader_with_an_unread_corrupt_page_does_not_block_a_follower(t):
    c = Cluster(t, args=['--snapshot-count', '10', '--snapshot-catchup-entries', '1']).start()
    leader = c.leader()
    lagging, other = [m for m in c.members if m is not leader]
    lagging.stop()
    for i in range(40):
        c.ctl('put', f'k{i}', members=[leader], input='v' * 200_000)
    c.assert_equal([leader, other])
    leaves = [r for r in bolt_file.runs(db(leader).read_bytes()) if r.bucket == b'key' and not r.is_branch]
    bolt_file.wipe(db(leader), [leaves[-1].page + 1])  # the oldest one has left the cache
    lagging.start()
    c.wait([lagging]).assert_equal([lagging, other])
    assert 'detected corrupt pages' in leader.log() and leader.log().count('sending database snapshot') <= 8


@pytest.mark.nightly
@pytest.mark.parametrize('is_wrong', [False, True])
def test_among_members_of_the_previous_release(t, is_wrong):
    c = Cluster(t)
    new, *old = c.members
    for m in old:
        m.binary = t.previous_release()
    c.start()
    c.ctl('put', 'k', 'the value that was written')
    c.assert_equal()
    if is_wrong:
        new.stop()
        forge(db(new), b'the value that was written')
        new.start()
        until('the difference', lambda: 'differs from the majority' in new.log())
    for m in old if is_wrong else c.members:
        until('a pass', lambda m=m: 'stored data matches' in m.log())
