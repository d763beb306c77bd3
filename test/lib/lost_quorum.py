"""Fixture for `cairnutl recover`: a cluster that has lost its quorum and all disks but one."""
import hashlib
import json
import shlex
import shutil
import signal

from cairn_test import until

KEYS = 30
UNACKED_KEY = 'late'


def files_of(directory):
    """Returns {relative path: (mode, size, SHA-256)} for every file below the directory."""
    return {str(p.relative_to(directory)): (p.stat().st_mode, p.stat().st_size,
                                            hashlib.sha256(p.read_bytes()).hexdigest())
            for p in sorted(directory.rglob('*')) if p.is_file()}


def lose(cluster):
    """Writes acknowledged keys and one that only the leader has, then kills all members and deletes the followers'
    data.

    Returns (the surviving member, the last acknowledged revision).
    """
    for i in range(KEYS):
        cluster.ctl('put', f'k{i}', f'v{i}')
    revision = cluster.json('get', 'k0')['header']['revision']
    leader = cluster.leader()
    # All members know that the last write is committed.
    until('all members have the same applied index', lambda: len({s['raftAppliedIndex'] for s in cluster.status().values()}) == 1)
    others = [m for m in cluster.members if m is not leader]
    for m in others:
        m.process.send_signal(signal.SIGSTOP)
    assert cluster.ctl('put', UNACKED_KEY, 'x', '--command-timeout=1s', members=[leader], ok=False)[2] != 0
    for m in cluster.members:
        m.kill()
    for m in others:
        shutil.rmtree(m.data_dir)
    return leader, revision


def utl(t, *args, ok=True, program='cairnutl'):
    """Runs cairnutl. Returns (stdout, stderr, exit status)."""
    return t.run([str(t.bin(program)), *map(str, args)], ok=ok)


def recover(t, data_dir, file, *flags):
    """Runs `recover` without and with an output file, and checks that the directory is unchanged. Returns both JSON
    outputs.
    """
    before = files_of(data_dir)
    seen = json.loads(utl(t, 'recover', data_dir, *flags, '-w', 'json')[0])
    report = json.loads(utl(t, 'recover', data_dir, file, *flags, '-w', 'json')[0])
    assert files_of(data_dir) == before
    assert not file.with_name(f'{file.name}.part').exists()
    return seen, report


def restore(t, cluster, report, program='cairnutl', wal_dir=lambda m: ''):
    """Runs the printed restore commands in a shell, after the steps that the output lists.

    Checks that the new cluster serves all keys, including the unacknowledged one.
    """
    assert [r['name'] for r in report['restore']] == [m.name for m in cluster.members]
    for m, r in zip(cluster.members, report['restore']):
        assert r['command'].startswith('cairnutl ')
        if m.data_dir.exists():
            m.data_dir.rename(t.dir / f'old-{m.name}')
        command = r['command'].replace('cairnutl', shlex.quote(str(t.bin(program))), 1)
        t.run(['sh', '-c', command], env={'DATA_DIR': str(m.data_dir), 'WAL_DIR': wal_dir(m)})
    cluster.start()
    for i in range(KEYS):
        assert cluster.ctl('get', f'k{i}')[0] == f'k{i}\nv{i}\n'
    assert cluster.ctl('get', UNACKED_KEY)[0] == f'{UNACKED_KEY}\nx\n'
    assert cluster.json('get', 'k0')['header']['revision'] > 1_000_000_000
    cluster.ctl('put', 'after', '1')
    cluster.assert_equal()
