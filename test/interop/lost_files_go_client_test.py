# SPDX-License-Identifier: Apache-2.0
"""etcd's Go client with a member whose data files were removed, or that waits to join. See also test/e2e/storage/lost_files_test.py."""
import shutil
import signal
import subprocess

import pytest

from cairn_test import until
from cluster import Cluster
from join import JoinCluster
from process_faults import LOST


@pytest.mark.nightly
@pytest.mark.parametrize('is_tls', [False, True])
def test_go_client_moves_to_the_other_members(t, is_tls):
    """etcd's Go client balances over all connected endpoints, and does not retry a rejected write."""
    etcdctl = str(t.reference('3.7')['etcdctl'])
    c = Cluster(t, is_tls=is_tls).start()
    leader = c.leader()
    lost = next(m for m in c.members if m is not leader)

    def background(*args, members=None):
        out = t.dir / f'{len(t.processes)}.out'
        with open(out, 'w') as f:
            t.processes.append(subprocess.Popen([etcdctl, *c.flags(members), *args], stdout=f, stderr=f))
        return out

    # The other endpoint is stopped at first, so that both streams start on the member that is lost.
    spare = next(m for m in c.members if m not in (leader, lost))
    spare.process.send_signal(signal.SIGSTOP)
    lease = c.ctl('lease', 'grant', '8', members=[leader])[0].split()[1]
    renewals = background('lease', 'keep-alive', lease, members=[lost, spare])
    events = background('watch', '--rev=1', 'a', members=[lost, spare])
    c.ctl('put', 'a', 'before', members=[leader])
    until('both streams', lambda: 'before' in events.read_text() and 'keepalived' in renewals.read_text())
    spare.process.send_signal(signal.SIGCONT)
    shutil.rmtree(lost.data_dir)
    until('the loss is detected', lambda: LOST in lost.log())

    for i in range(20):
        c.ctl('put', 'a', f'after-{i}', ctl=etcdctl, members=[lost, leader])
    renewed = renewals.read_text().count('keepalived')
    until('the watch resumes', lambda: 'after-19' in events.read_text())
    until('a renewal or the expiry', lambda: renewals.read_text().count('\n') > renewed)
    assert 'expired' not in renewals.read_text()

    # The printed advice works, and so do probes that use HTTP/2.
    assert f'"endpoint":"{lost.url}"' in lost.log()
    c.ctl('snapshot', 'save', 'saved.db', members=[lost])
    assert LOST in c.ctl('put', 'a', '1', members=[lost], ok=False)[1]
    if is_tls:
        probe = ['curl', '--http2', '-sS', '-w', '%{http_version}', '--cacert', c.certs / 'ca.crt', '--cert', c.certs / 'client.crt',
                 '--key', c.certs / 'client.key', f'{lost.url}/livez']
        assert t.run(probe)[0].split() == ['ok', '2']
    assert lost.stop() == -signal.SIGTERM


@pytest.mark.nightly
def test_go_client_reaches_a_sole_member(t):
    etcdctl = t.reference('3.7')['etcdctl']
    s = t.server().start()
    shutil.rmtree(s.data_dir)
    until('the loss is detected', lambda: LOST in s.log())
    assert LOST in s.ctl('put', 'a', '1', ctl=etcdctl, ok=False)[1]
    s.ctl('snapshot', 'save', 'saved.db', ctl=etcdctl)


@pytest.mark.nightly
def test_go_client_avoids_a_machine_that_waits_to_join(t):
    etcdctl = t.reference('3.7')['etcdctl']
    c = JoinCluster(t)
    for m in c.members:
        m.has_join = False  # so the leader admits nobody
    waiting = c.start().members[0]
    waiting.wipe().has_join = True
    waiting.start().wait_for_reason('this member runs without --join')
    until('a leader', lambda: c.ctl('put', 'a', '0', members=c.members[1:], ok=False)[2] == 0)
    for i in range(30):
        c.ctl('put', 'a', str(i), ctl=etcdctl)
        c.ctl('put', 'a', str(i))
    assert 'waiting to join' in waiting.ctl('put', 'a', '1', '--command-timeout=2s', ok=False)[1]
