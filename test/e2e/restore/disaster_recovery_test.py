"""Tests disaster recovery from a snapshot. Three members run over TLS with client certificates as a service user. A
snapshot is taken under load, all data is deleted, and every member is restored.

Runs with Debian's etcdctl 3.4, cairnctl and cairnutl. The revision bump for watching clients is tested with cairnutl
and, in `make nightly`, with etcdutl 3.6.
"""
import shutil
import threading

import pytest

from cluster import Cluster, chown, service_user
from watch_stream import WatchStream, short

KEYS = 10_000
BUMP = 1_000_000


def fill(c, ctl, count=KEYS):
    """Writes `count` keys under /registry/ in transactions of 100 puts."""
    for base in range(0, count, 100):
        puts = ''.join(f'put /registry/pods/default/p{i:05} "spec of {i}"\n' for i in range(base, base + 100))
        c.ctl('txn', ctl=ctl, input=f'\n{puts}\n\n')


class Load:
    """Writes until stopped and counts the acknowledged writes."""

    def __init__(self, c, ctl):
        self.c, self.ctl, self.stopped, self.count, self.errors = c, ctl, False, 0, []
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        try:
            while not self.stopped:
                self.c.ctl('put', '/load/key', str(self.count), ctl=self.ctl)
                self.count += 1
        except Exception as e:
            self.errors.append(e)

    def stop(self):
        self.stopped = True
        self.thread.join()
        assert not self.errors and self.count > 0, self.errors


def set_owner(c, user):
    for m in c.members:
        m.user = user
        if user is not None and m.data_dir.exists():
            chown(m.data_dir, user)


def check_recovery(t, ctl, restore):
    user = service_user()
    c = Cluster(t, is_tls=True)
    if user is not None:
        t.dir.chmod(0o755)
        chown(c.certs, user)
        for m in c.members:
            m.data_dir.mkdir(mode=0o700)
    set_owner(c, user)
    c.start()
    fill(c, ctl)
    before = c.ctl('get', '/registry/', '--prefix', '--keys-only', ctl=ctl)[0]
    assert before.count('/registry/pods/default/') == KEYS

    load = Load(c, ctl)
    snapshot = str(t.dir / 'backup.db')
    c.ctl('snapshot', 'save', snapshot, ctl=ctl, members=[c.members[1]])
    load.stop()
    c.assert_equal()

    # All members lose all data.
    for m in c.members:
        m.kill()
        shutil.rmtree(m.data_dir)

    for m in c.members:
        t.run([str(t.bin(restore)), 'snapshot', 'restore', snapshot, '--name', m.name,
               '--initial-cluster', c.initial_cluster(), '--initial-cluster-token', 'again',
               '--initial-advertise-peer-urls', m.peer_url, '--data-dir', str(m.data_dir)])
    # A restore must reject an existing directory and a modified snapshot.
    m = c.members[0]
    _, err, rc = t.run([str(t.bin(restore)), 'snapshot', 'restore', snapshot, '--data-dir', str(m.data_dir)],
                       ok=False)
    assert rc != 0 and 'data-dir' in err.replace('data directory', 'data-dir'), err
    with open(snapshot, 'r+b') as f:
        f.seek(40_000)
        b = f.read(1)
        f.seek(40_000)
        f.write(bytes([b[0] ^ 1]))
    _, err, rc = t.run([str(t.bin(restore)), 'snapshot', 'restore', snapshot, '--data-dir',
                        str(t.dir / 'never')], ok=False)
    assert rc != 0 and 'sha256' in err, err

    set_owner(c, user)
    c.token = 'again'
    c.start()
    assert c.ctl('get', '/registry/', '--prefix', '--keys-only', ctl=ctl)[0] == before
    c.assert_equal()
    c.ctl('put', '/registry/pods/default/after', 'x', ctl=ctl)
    c.members[2].stop()
    c.ctl('put', '/registry/pods/default/two of three', 'x', ctl=ctl, members=c.members[:2])
    c.members[2].start()
    c.wait()
    c.assert_equal()


@pytest.mark.nightly
def test_recovery_with_debian_etcdctl(t):
    check_recovery(t, 'debian-etcdctl', 'debian-etcdctl')


def test_recovery_with_cairnctl(t):
    check_recovery(t, 'cairnctl', 'cairnctl')


@pytest.mark.nightly
def test_recovery_with_cairnutl(t):
    check_recovery(t, 'cairnctl', 'cairnutl')


def open_watch(c, m, key, rev):
    w = WatchStream(m.client_port, certs=c.certs)
    w.create(key, key + b'\xff', start_revision=rev)
    assert w.read().created
    return w


def lose_and_restore(c, tool, snapshot, *flags):
    for m in c.members:
        m.kill()
        shutil.rmtree(m.data_dir)
        c.t.run([str(tool), 'snapshot', 'restore', snapshot, '--name', m.name,
                 '--initial-cluster', c.initial_cluster(), '--initial-cluster-token', 'again',
                 '--initial-advertise-peer-urls', m.peer_url, '--data-dir', str(m.data_dir), *flags])
    c.token = 'again'
    c.start()


def check_revision_bump(t, tool):
    """A client that caches by revision must notice a restore. Changes after the snapshot are lost, and without a
    bump the restored cluster would reuse their revisions.
    """
    c = Cluster(t, is_tls=True)
    c.start()
    fill(c, 'cairnctl', count=300)
    snapshot = str(t.dir / 'backup.db')
    c.ctl('snapshot', 'save', snapshot, members=[c.members[0]])
    saved = c.json('get', 'x')['header']['revision']
    w = open_watch(c, c.members[1], b'/registry/', saved + 1)
    for i in range(5):
        c.ctl('put', '/registry/lost', str(i))
    seen = 0
    while seen < saved + 5:
        seen = w.read().events[-1].kv.mod_revision
    w.close()

    lose_and_restore(c, tool, snapshot, '--bump-revision', str(BUMP), '--mark-compacted')
    after = c.json('get', '/registry/pods/', '--prefix', '--keys-only')
    assert after['header']['revision'] == saved + BUMP and after['count'] == 300, after['header']
    for m in c.members:
        # On every member, a resumed watch is canceled with the bumped revision as the compact revision.
        for rev in (2, seen + 1, saved + BUMP - 1):
            w = open_watch(c, m, b'/registry/', rev)
            end = w.read()
            assert end.canceled and end.compact_revision == saved + BUMP and not end.events, (m.name, rev, end)
            w.close()
    # Listing again and watching from there works, and no earlier revision is reused.
    w = open_watch(c, c.members[2], b'/registry/', after['header']['revision'] + 1)
    c.ctl('put', '/registry/new', '1')
    events = w.read().events
    assert [short(e) for e in events] == [f'PUT /registry/new=1@{saved + BUMP + 1}'], events
    w.close()
    _, err, rc = c.ctl('get', '/registry/new', f'--rev={seen}', ok=False)
    assert rc != 0 and 'required revision has been compacted' in err, err
    c.assert_equal()
    # The bump is persistent: it survives a restart.
    for m in c.members:
        m.stop()
    c.start()
    w = open_watch(c, c.members[0], b'/registry/', seen + 1)
    end = w.read()
    assert end.canceled and end.compact_revision == saved + BUMP, end
    w.close()
    c.assert_equal()


@pytest.mark.nightly
def test_revision_bump_with_cairnutl(t):
    check_revision_bump(t, t.bin('cairnutl'))


@pytest.mark.nightly
def test_revision_bump_with_etcdutl(t):
    check_revision_bump(t, t.reference('3.6')['etcdutl'])


def test_old_members_cannot_join(t):
    """A member of the lost cluster cannot join the restored one, because the cluster ID differs."""
    c = Cluster(t)
    c.start()
    c.ctl('put', 'a', '1')
    c.ctl('snapshot', 'save', str(t.dir / 'b.db'), members=c.members[:1])
    for m in c.members:
        m.kill()
    for m in c.members[:2]:
        shutil.rmtree(m.data_dir)
        t.run([str(t.bin('etcdutl')), 'snapshot', 'restore', str(t.dir / 'b.db'), '--name', m.name,
               '--initial-cluster', c.initial_cluster(), '--initial-cluster-token', 'new token',
               '--initial-advertise-peer-urls', m.peer_url, '--data-dir', str(m.data_dir)])
    for m in c.members:
        m.start()  # m3 with the old directory
    c.wait(c.members[:2])
    c.ctl('put', 'a', '2', members=c.members[:2])
    lost = c.members[2]
    _, _, rc = c.ctl('--command-timeout', '3s', 'get', 'a', members=[lost], ok=False)
    assert rc != 0, 'the old member serves'
    assert 'cluster ID mismatch' in lost.log() or 'cluster ID mismatch' in c.members[0].log()
    assert c.json('get', 'a', members=c.members[:2])['kvs'][0]['value'] == 'Mg=='
