# SPDX-License-Identifier: Apache-2.0
"""Tests `snapshot save` with several endpoints: which one is selected, and what happens if it fails."""
import pathlib
import re
import signal
import socket
import subprocess
import threading
import time

from cairn_test import HANG_S, environment, free_port, until
from cluster import Cluster, Member


class FailingRelay:
    """A TCP relay to a member that fails permanently after `limit` bytes of responses."""

    def __init__(self, member, limit):
        self.to, self.left, self.port = member.client_port, limit, free_port()
        self.listener = socket.create_server(('127.0.0.1', self.port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                down, _ = self.listener.accept()
            except OSError:
                return
            up = socket.create_connection(('127.0.0.1', self.to))
            for a, b, counts in ((down, up, False), (up, down, True)):
                threading.Thread(target=self.forward, args=(a, b, counts), daemon=True).start()

    def forward(self, a, b, counts):
        try:
            while data := a.recv(4096):
                if counts:
                    self.left -= len(data)
                if self.left < 0:
                    self.listener.close()
                    break
                b.sendall(data)
        except OSError:
            pass
        for s in (a, b):
            try:
                s.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass


def save(c, endpoints, *flags, ctl='etcdctl', ok=True):
    """Saves a snapshot. Returns (endpoints tried in order, stdout, stderr, exit status)."""
    path = c.t.dir / 'save.db'
    path.unlink(missing_ok=True)
    r = c.t.run([str(c.t.bin(ctl)), '--endpoints', ','.join(endpoints), *flags, 'snapshot', 'save', str(path)], ok=ok)
    assert path.exists() == (r[2] == 0) and not pathlib.Path(f'{path}.part').exists(), r
    if r[2] == 0:
        c.t.run([str(c.t.bin('etcdutl')), 'snapshot', 'restore', str(path), '--data-dir', str(c.t.dir / 'r')])
        c.t.run(['rm', '-r', str(c.t.dir / 'r'), str(path)])
    return re.findall(r'endpoints for the snapshot","endpoint":"([^"]+)"', r[1]), *r


def fill(c):
    for i in range(40):
        c.ctl('put', f'key-{i}', str(i) * 20_000)


def test_save_with_concurrent_puts(t):
    """Snapshots and puts both make progress."""
    c = Cluster(t).start()
    fill(c)
    url = c.leader().url
    puts = subprocess.Popen([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', url.removeprefix('http://'), '--op', 'put',
                             '--rate', '500', '--secs', '60'], stdout=subprocess.DEVNULL)
    try:
        for _ in range(3):
            save(c, [url])
        assert puts.poll() is None
    finally:
        puts.terminate()
        puts.wait()


def test_endpoint_selection(t):
    c = Cluster(t).start()
    fill(c)
    leader = c.leader()
    followers = [m for m in c.members if m is not leader]
    for ctl in ('etcdctl', 'cairnctl'):
        chosen, out, _, _ = save(c, [leader.url, *(m.url for m in followers)], ctl=ctl)
        assert chosen == [followers[0].url] * (ctl == 'etcdctl') and out.startswith('Snapshot saved at '), (chosen, out)
    assert followers[0].log().count('sending database snapshot to client') == 2
    # A single endpoint is used whatever its role, and no selection is logged.
    assert save(c, [leader.url])[0] == []
    # Only the leader is reachable, and then no member at all.
    dead = f'http://127.0.0.1:{free_port()}'
    chosen, _, err, _ = save(c, [dead, leader.url])
    assert chosen == [leader.url] and f'endpoint is unreachable","endpoint":"{dead}"' in err, err
    _, out, err, rc = save(c, [dead, dead], ok=False)
    assert (out, rc) == ('', 5) and f'Error: no endpoint is reachable: [{dead} {dead}]\n' in err, err
    # A learner may lag, so it is used only as a last resort.
    learner = Member(c, 'm4')
    add = 'member', 'add', 'm4', '--learner', f'--peer-urls={learner.peer_url}'
    while c.ctl(*add, ok=False)[2] != 0:  # members have to be connected for five seconds
        assert all(m.is_running() for m in c.members)
        time.sleep(0.5)
    learner.initial = 'existing', f'{c.initial_cluster()},m4={learner.peer_url}'
    learner.start()
    while c.ctl('get', 'key-1', '--consistency=s', members=[learner], ok=False)[0] == '':
        assert learner.is_running(), learner.log()
    assert save(c, [learner.url, leader.url])[0] == [leader.url]
    assert save(c, [learner.url, dead])[0] == [learner.url]


def test_a_snapshot_that_may_be_old_has_a_warning(t):
    c = Cluster(t).start()
    warning, url = 'may lack recent writes', c.members[0].url
    assert warning not in c.ctl('snapshot', 'save', 'current.db', members=c.members[:1])[1]
    for m in c.members[1:]:
        m.kill()
    for ctl in ('etcdctl', 'cairnctl'):
        out, err, _ = c.ctl('snapshot', 'save', 'old.db', '--dial-timeout=3s', ctl=ctl, members=c.members[:1])
        assert out.startswith('Snapshot saved') and warning in err, err
    c.members[0].kill()
    assert t.run([t.bin('etcdctl'), '--endpoints', url, '--dial-timeout=100ms', 'snapshot', 'save', 'none.db'], ok=False)[2] == 5
    assert not list(t.dir.glob('none.db*'))


def test_failover_to_the_next_endpoint(t):
    """The first endpoint fails midway, and the download restarts from the second."""
    c = Cluster(t).start()
    fill(c)
    leader = c.leader()
    first, second = [m for m in c.members if m is not leader]
    cut = FailingRelay(first, 300_000)
    relay_url = f'http://127.0.0.1:{cut.port}'
    chosen, _, err, _ = save(c, [relay_url, leader.url, second.url])
    assert chosen == [relay_url, second.url] and 'restarting it from the next endpoint' in err, err
    cut = FailingRelay(first, 300_000)
    _, out, err, rc = save(c, [f'http://127.0.0.1:{cut.port}', f'http://127.0.0.1:{free_port()}'], ok=False)
    assert (out, rc) == ('', 5) and 'Error: could not write snapshot: ' in err, err


def test_move_leader_past_a_dead_endpoint(t):
    c = Cluster(t).start()
    leader = c.leader()
    other = next(m for m in c.members if m is not leader)
    target = '%x' % c.status([other])[other.url]['header']['member_id']
    dead = f'http://127.0.0.1:{free_port()}'
    t.run([str(t.bin('etcdctl')), '--command-timeout=1s', '--endpoints', f'{dead},{leader.url}', 'move-leader', target])
    assert c.leader() is other


def test_the_partial_file_of_another_save_is_not_published(t):
    s, part = t.server().start(), t.dir / 'save.db.part'
    s.process.send_signal(signal.SIGSTOP)
    run = subprocess.Popen([t.bin('etcdctl'), '--endpoints', s.endpoint, f'--dial-timeout={HANG_S}s', 'snapshot', 'save', 'save.db'],
                           cwd=t.dir, env=environment(), stderr=subprocess.PIPE, text=True)
    t.processes.append(run)
    until('the save begins', part.exists, 15)
    part.unlink()
    part.write_text('partial')
    s.process.send_signal(signal.SIGCONT)
    assert 'another process has replaced' in run.communicate(timeout=HANG_S)[1]
    assert run.returncode != 0 and not (t.dir / 'save.db').exists()
