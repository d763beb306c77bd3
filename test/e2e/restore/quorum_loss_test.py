# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnutl recover`. Two of three disks are lost, and all data of the third is recovered, including entries
not known to be committed. Also tests invalid input.
"""
import fcntl
import shutil

from cairn_test import Skip, until
from cluster import Cluster
from lost_quorum import files_of, lose, recover, restore, utl


def test_recover_from_the_surviving_disk(t):
    c = Cluster(t).start()
    survivor, revision = lose(c)
    out = utl(t, 'recover', survivor.data_dir)[0]
    assert 'of cluster ' in out and 'm1, m2, m3' in out and 'Nothing was changed' in out, out
    assert 'does not replay the WAL' in out, out
    assert 'directories of 2 of the 3 members' in out and 'highest term' in out, out
    assert f'\n  cairnutl recover {survivor.data_dir} recovered.db\n' in out, out
    seen, report = recover(t, survivor.data_dir, t.dir / 'recovered.db')
    assert seen['name'] == survivor.name and sorted(m['name'] for m in seen['members']) == ['m1', 'm2', 'm3'], seen
    assert seen['index'] > seen['committed'] and 'last_write' in seen, seen
    assert (report['certain_revision'], report['revision']) == (revision, revision + 1), (report, revision)
    text = utl(t, 'recover', survivor.data_dir, 'again.db')[0]
    assert f'committed    up to revision {revision}\n' in text and 'unconfirmed  later revisions' in text, text
    for r in report['restore']:
        assert f"on {r['name']}:\n  {r['command']}\n".replace(str(t.dir / 'recovered.db'), 'again.db') in text, text
        assert (str(survivor.data_dir) in r['command']) == (r['name'] == survivor.name), r
        if r['name'] != survivor.name:
            _, err, rc = t.run(['sh', '-c', r['command']], ok=False)
            assert rc != 0 and 'DATA_DIR: set it to' in err, err
    restore(t, c, report)


def test_every_member_has_its_own_wal_dir(t):
    c = Cluster(t)
    for m in c.members:
        m.args = ['--wal-dir', str(t.dir / f'wal-{m.name}')]
    survivor, _ = lose(c.start())
    _, report = recover(t, survivor.data_dir, t.dir / 'recovered.db', *survivor.args)
    for m in c.members:
        shutil.rmtree(m.args[1])
    restore(t, c, report, wal_dir=lambda m: m.args[1])


def test_learners_added_after_the_last_backend_commit(t):
    """`recover` does not know the cluster's --max-learners."""
    args = ['--max-learners', '2']
    s = t.server(args=args).start()
    s.stop()
    db = s.data_dir / 'member/snap/db'
    before = db.read_bytes()
    s.start()
    for name in 'one', 'two':
        learner = t.server(name=name, args=[*args])
        add = ('member', 'add', name, '--learner', f'--peer-urls=http://127.0.0.1:{learner.peer_port}')
        added = until('the learner is added', lambda add=add: s.ctl(*add, ok=False)[0])
        learner.args += ['--initial-cluster-state', 'existing', '--initial-cluster', added.split('ETCD_INITIAL_CLUSTER="')[1].split('"')[0]]
        learner.start(wait=False)
        until('the learner has published its name',
              lambda name=name: name in [m.get('name') for m in s.json('member', 'list')['members']])
    revision = s.json('put', 'last', 'word')['header']['revision']
    s.kill()
    db.write_bytes(before)
    assert recover(t, s.data_dir, t.dir / 'recovered.db')[1]['revision'] == revision


def test_separate_wal_dir(t):
    """All entries of a single voter count as committed."""
    s = t.server(name='m1', args=['--wal-dir', str(t.dir / 'log')]).start()
    for i in range(5):
        s.ctl('put', 'k', str(i))
    s.kill()
    _, err, rc = utl(t, 'recover', s.data_dir, ok=False)
    assert rc == 1 and 'Set --wal-dir to its directory' in err, err
    assert 'can start without the others' in utl(t, 'recover', s.data_dir, '--wal-dir', t.dir / 'log')[0]
    log = files_of(t.dir / 'log')
    _, report = recover(t, s.data_dir, t.dir / 'x.db', '--wal-dir', t.dir / 'log')
    assert files_of(t.dir / 'log') == log
    assert report['certain_revision'] == report['revision'] == 6, report
    assert '--wal-dir' in report['restore'][0]['command']


def expect_error(t, rc, text, *args):
    out, err, got = utl(t, 'recover', *args, ok=False)
    assert out == '' and got == rc and text in err, (out, err, got)


def test_invalid_input(t):
    expect_error(t, 128, 'recover requires the data directory of a stopped member')
    expect_error(t, 1, 'cannot read nothing: ', 'nothing')
    (t.dir / 'empty').mkdir()
    expect_error(t, 1, "empty is not a member's data directory", 'empty')
    s = t.server(name='m1').start()
    s.ctl('put', 'a', 'b')
    expect_error(t, 1, f'{s.data_dir} is in use by a running member', s.data_dir, 'x.db')
    s.kill()
    before = files_of(s.data_dir)
    expect_error(t, 1, 'use the parent directory', s.data_dir / 'member')
    expect_error(t, 1, 'which must not be modified', s.data_dir, s.data_dir / 'x.db')
    expect_error(t, 1, 'which must not be modified', f'{s.data_dir}/', s.data_dir / 'x.db')
    expect_error(t, 1, 'cannot create /proc/x.db.part', s.data_dir, '/proc/x.db')
    (t.dir / 'there.db').write_text('dear')
    expect_error(t, 1, 'there.db already exists', s.data_dir, 'there.db')
    assert (t.dir / 'there.db').read_text() == 'dear'
    (t.dir / 'mine.db.part').mkdir()
    (t.dir / 'mine.db.part' / 'letters').write_text('dear')
    expect_error(t, 1, 'not created by this command', s.data_dir, 'mine.db')
    assert (t.dir / 'mine.db.part' / 'letters').read_text() == 'dear'
    expect_error(t, 4, 'table not supported', s.data_dir, '-w', 'table')
    assert files_of(s.data_dir) == before
    # etcdutl has no such command.
    out, err, rc = utl(t, 'recover', s.data_dir, ok=False, program='etcdutl')
    assert rc == 1 and 'unknown command "recover" for "etcdutl"' in err, err
    assert 'recover' not in utl(t, '--help', program='etcdutl')[0]
    # A corrupt database and a corrupt WAL.
    for name, path in (('db', 'snap/db'), ('wal', 'wal/0000000000000000-0000000000000000.wal')):
        bad = t.dir / f'bad-{name}'
        shutil.copytree(s.data_dir, bad)
        with open(bad / 'member' / path, 'r+b') as f:
            for at in (300, 4096 + 300) if name == 'wal' else (20, 4096 + 20):
                f.seek(at)
                f.write(b'\xff' * 8)
        expect_error(t, 1, f'cannot read the {"WAL" if name == "wal" else "database"}', bad)
        expect_error(t, 1, 'tries to rebuild the data', bad)
    assert '1 keys.' in utl(t, 'recover', 'bad-db', 'rebuilt.db')[0]
    assert not list(t.dir.glob('x.db*'))


def test_interrupted_recover(t):
    """The next run removes the leftovers of a killed run, but not those of a run in progress."""
    s = t.server(name='m1').start()
    s.ctl('put', 'a', 'b')
    s.kill()
    left = t.dir / 'x.db.part'
    shutil.copytree(s.data_dir, left / 'copy')
    (left / 'copy/member' / 'snap' / 'db').write_bytes(b'half')
    with open(left / 'cairn-copy.lock', 'w') as marker:
        fcntl.flock(marker, fcntl.LOCK_EX)
        expect_error(t, 1, 'another command is using', s.data_dir, t.dir / 'x.db')
    assert (left / 'copy/member' / 'snap' / 'db').read_bytes() == b'half'
    _, report = recover(t, s.data_dir, t.dir / 'x.db')
    assert report['revision'] == 2 and not left.exists(), report


def test_a_full_disk(t):
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    s = t.server(name='m1').start()
    s.ctl('put', 'a', 'b')
    s.kill()
    (t.dir / 'small').mkdir()
    script = 'mount -t tmpfs -o size=1m none "$0" && ("$@"; rc=$?; ls "$0"; exit $rc)'
    out, err, rc = t.run(['unshare', '-m', 'sh', '-c', script, str(t.dir / 'small'), str(t.bin('cairnutl')), 'recover',
                          str(s.data_dir), str(t.dir / 'small' / 'x.db')], ok=False)
    assert rc == 1 and out == '' and 'are free. Choose an output file on another disk' in err, (out, err)
