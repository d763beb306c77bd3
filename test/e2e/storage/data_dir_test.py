"""Tests data directories that exist before the member starts (symbolic links, mounted volumes, unrelated files), and
the state that a restore leaves.
"""
import os
import shutil
import subprocess

import pytest

from cairn_test import HANG_S, ROOT, Skip, read_existing, until


def failed_start_log(s):
    """Checks that startup fails. Returns the log."""
    s.start(wait=False).process.wait(HANG_S)
    assert s.process.returncode != 0
    return s.log()


def start_and_restart(s):
    """Checks that the server starts, and restarts with its data."""
    s.start()
    s.ctl('put', 'k', 'v')
    s.stop()
    s.start()
    assert s.ctl('get', 'k')[0] == 'k\nv\n'
    s.stop()


def first_start(t, link, args):
    """If the link target contains unrelated files, startup fails and leaves them untouched. Once it is empty, it
    holds the WAL.
    """
    directory = t.dir / 'place'
    (directory / 'lost+found').mkdir(parents=True)
    (directory / 'photos').mkdir()
    (directory / 'photos' / 'one').write_text('dear')
    (directory / 'inside').symlink_to(t.dir / 'elsewhere')
    (t.dir / 'elsewhere').mkdir()
    (t.dir / 'elsewhere' / 'two').write_text('dear')
    link.parent.mkdir(parents=True, exist_ok=True)
    link.symlink_to(directory)
    s = t.server(args=args)
    log = failed_start_log(s)
    assert 'inside' in log and 'left unchanged' in log, log[-2000:]
    assert (directory / 'photos' / 'one').read_text() == 'dear'
    assert (t.dir / 'elsewhere' / 'two').read_text() == 'dear'
    (directory / 'inside').unlink()
    shutil.rmtree(directory / 'photos')
    start_and_restart(s)
    assert link.is_symlink() and list(directory.glob('*.wal')) and (directory / 'lost+found').is_dir()


def test_wal_dir_is_a_link(t):
    first_start(t, t.dir / 'w', ['--wal-dir', str(t.dir / 'w')])


def test_member_wal_is_a_link(t):
    first_start(t, t.dir / 'default.etcd' / 'member' / 'wal', [])


def with_tmpfs(t, directory, command):
    """Wraps the command so that it runs with a private tmpfs mounted at `directory`."""
    directory.mkdir(parents=True)
    script = 'mount -t tmpfs none "$0" && mkdir "$0/lost+found" && exec "$@"'
    return ['unshare', '-m', 'sh', '-c', script, str(directory), *map(str, command)]


def test_a_volume_for_the_log(t):
    if t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    for n, args in (('a', []), ('b', ['--wal-dir', str(t.dir / 'b')])):
        s = t.server(name=n, args=args)
        command = with_tmpfs(t, t.dir / n if args else s.data_dir / 'member' / 'wal', s.command())
        s.command = lambda command=command: command
        s.start()
        s.ctl('put', 'k', 'v')
        s.ctl('snapshot', 'save', str(t.dir / 'b.db'))
        s.stop()
        r = t.dir / f'restored-{n}'
        wal = t.dir / f'wal-{n}' if args else r / 'member' / 'wal'
        more = ['--wal-dir', str(wal)] if args else []
        out = t.run(with_tmpfs(t, wal, ['sh', '-c', '"$@" && ls "$0"', wal, t.bin('cairnutl'), 'snapshot', 'restore',
                                        t.dir / 'b.db', '--data-dir', r, *more]))[0]
        assert '0000000000000000-0000000000000000.wal' in out and 'lost+found' in out, out


@pytest.mark.nightly
def test_linked_wal_segments_are_not_recycled(t):
    """WAL segments are recycled, but not one that is hard-linked (`cp -al`) or was replaced by a symbolic link."""
    s = t.server(args=['--max-wals', '2', '--snapshot-count', '5']).start()
    wal, value = t.dir / 'default.etcd' / 'member' / 'wal', 'x' * 1000000

    def next_segment():
        """Writes until the WAL moves to a new segment. Returns the previous one."""
        last = max(wal.glob('*.wal'))
        for _ in range(100):
            s.ctl('put', 'k', input=value)
            if max(wal.glob('*.wal')) != last:
                return last
        raise AssertionError('no new segment')
    (t.dir / 'hard').hardlink_to(next_segment())
    moved = next_segment()
    (t.dir / 'moved').write_bytes(moved.read_bytes())
    (t.dir / 'link').symlink_to(t.dir / 'moved')
    (t.dir / 'link').rename(moved)
    theirs = {name: (t.dir / name).read_bytes() for name in ('hard', 'moved')}
    with next_segment().open('rb') as ours:  # keep it open so that its inode number is not reused
        next_segment()
        until('the oldest segment is recycled',
              lambda: any(os.path.samestat(status, os.fstat(ours.fileno()))
                          for status in read_existing(wal.glob('[01].tmp'), os.stat).values()))
    next_segment()
    s.ctl('put', 'k', 'in a segment that was used before')
    s.kill()
    assert all((t.dir / name).read_bytes() == was for name, was in theirs.items())
    assert s.start().ctl('get', 'k')[0] == 'k\nin a segment that was used before\n'


def test_a_restore_that_was_killed(t):
    """After a restore is killed while copying, the server and a second restore both explain what to do. test/crash
    covers all crash points.
    """
    s = t.server()
    with open(t.dir / 'b.db', 'wb') as f:
        f.write((ROOT / 'test/data/ctl/snapshot-3.7.db').read_bytes())
        f.truncate(32 << 30)
    command = [str(t.bin('cairnutl')), 'snapshot', 'restore', str(t.dir / 'b.db'), '--skip-hash-check', '--data-dir',
               str(s.data_dir)]
    p = subprocess.Popen(command, cwd=t.dir, stderr=subprocess.DEVNULL)
    t.processes.append(p)
    while not s.data_dir.exists():
        assert p.poll() is None, 'the restore exited too early'
    p.kill()
    p.wait(HANG_S)
    assert 'restore again' in failed_start_log(s)
    _, err, rc = t.run(command, ok=False)
    assert rc == 1 and 'not empty or could not be read' in err and 'restore again' in err, err


def test_a_snapshot_of_a_full_database(t):
    """The restored cluster accepts writes. It raises NOSPACE again only if its own quota is exceeded."""
    s = t.server(args=['--quota-backend-bytes', '1000000']).start()
    for i in range(100):
        if s.ctl('put', f'k{i}', 'x' * 70000, ok=False)[2] != 0:  # more than the reserve
            break
    assert 'NOSPACE' in s.ctl('alarm', 'list')[0]
    s.ctl('snapshot', 'save', str(t.dir / 'b.db'))
    s.stop()
    peer = f'http://127.0.0.1:{s.peer_port}'
    for n, quota, is_full in (('large', '100000000', False), ('small', '1000000', True)):
        t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', str(t.dir / 'b.db'), '--initial-cluster',
               f'default={peer}', '--initial-advertise-peer-urls', peer, '--data-dir', str(t.dir / n)])
        r = t.server(data_dir=t.dir / n, args=['--quota-backend-bytes', quota])
        r.peer_port = s.peer_port
        r.start()
        assert r.ctl('alarm', 'list')[0] == ''
        assert (r.ctl('put', 'k', 'x' * 100000, ok=False)[2] != 0) == is_full
        assert ('NOSPACE' in r.ctl('alarm', 'list')[0]) == is_full
        r.stop()
