"""Rolling upgrade of three members from an older Cairn to the current build, and rollback, under load.

No acknowledged write may be lost, and all members must have equal hashes at each step.
"""
import pathlib
import threading

from backups import key_pair
from cairn_test import HANG_S
from cluster import Cluster


class Load:
    """Writes continuously through all members and records the acknowledged values."""

    def __init__(self, cluster):
        self.cluster, self.acked, self.is_stopped = cluster, {}, False
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def run(self):
        i = 0
        while not self.is_stopped:
            i += 1
            if self.cluster.ctl('put', f'load/{i % 500}', str(i), ok=False)[2] == 0:
                self.acked[f'load/{i % 500}'] = i

    def end(self):
        self.is_stopped = True
        self.thread.join(HANG_S)
        lines = self.cluster.ctl('get', 'load/', '--prefix')[0].split('\n')
        have = dict(zip(lines[::2], lines[1::2]))
        assert self.acked
        # A larger value is allowed: it comes from a later write that was applied but not acknowledged.
        lost = {k: (v, have.get(k)) for k, v in self.acked.items() if int(have.get(k, 0)) < v}
        assert not lost, lost


def rolling_restart(c, binary):
    for m in c.members:
        m.stop()
        m.binary = binary
        m.start()
        c.wait()
        c.ctl('compaction', str(c.json('get', 'x')['header']['revision'] - 20), ok=False)
        assert len(set(c.hashes())) == 1, (m.name, c.hashes())


def check_upgrade_and_rollback(t, is_tls):
    older = str(t.previous_release())
    c = Cluster(t, is_tls=is_tls, binary=older).start()
    current_binary = str(t.bin('cairn'))
    for binary in (current_binary, older, current_binary):
        load = Load(c)
        rolling_restart(c, binary)
        load.end()


def test_upgrade_and_rollback(t):
    check_upgrade_and_rollback(t, is_tls=False)


def test_upgrade_and_rollback_over_tls(t):
    check_upgrade_and_rollback(t, is_tls=True)


def test_both_versions_share_a_repository(t):
    """Both versions upload to one repository alternately, and each can restore it, with and without encryption."""
    older = str(t.previous_release())
    programs = [pathlib.Path(older), t.bin('cairn')]
    cert, key = key_pair(t, 'backup', ['rsa:2048'])
    for name, encrypt, decrypt in (('plain', [], []), ('encrypted', ['--backup-encrypt-to', str(cert)], ['--key', str(key)])):
        repository = t.dir / name
        repository.mkdir()
        s = t.server(name=name, args=['--backup-to', f'file://{repository}', '--backup-interval', '1s', *encrypt])
        for n, binary in enumerate(programs * 2):
            s.binary = str(binary)
            revision = s.start().json('put', f'k{n}', 'value')['header']['revision']
            s.ctl('backup', 'wait')
            s.stop()
            for reader in programs:
                file = t.dir / f'{name}-{n}-{programs.index(reader)}.db'
                out = t.run([str(reader.with_name('cairnctl')), 'backup', 'get', str(file), f'file://{repository}', *decrypt])[0]
                assert f'revision {revision} (' in out, out
        assert len(list(repository.glob('0*'))) == 1
