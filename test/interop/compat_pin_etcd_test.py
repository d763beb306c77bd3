"""A pinned member on the data directories of real etcd. See also test/e2e/members/compat_pin_test.py."""
import pytest

from cluster import Cluster
from version_pin import files, pinned, wait_for_versions


def test_stale_storage_version_does_not_count(t):
    """etcd 3.5 runs on a restored 3.6 snapshot and leaves its storage version at 3.6."""
    newer, older = t.reference('3.6'), t.reference('3.5')
    s = t.server(binary=newer['etcd'], name='source').start()
    wait_for_versions([s], '3.6', '3.6')
    s.ctl('put', 'a', '1')
    s.stop()  # etcd commits the storage version when it stops
    s.start().ctl('snapshot', 'save', 'snapshot.db')
    s = t.server(binary=older['etcd'])
    t.run([older['etcdutl'], 'snapshot', 'restore', 'snapshot.db', f'--data-dir={s.data_dir}'])
    wait_for_versions([s.start()], '3.5', '3.5')
    s.stop()
    status = t.run([newer['etcdutl'], 'snapshot', 'status', '-w', 'json', s.data_dir / 'member/snap/db'])[0]
    assert '"version":"3.6.0"' in status, status

    s.binary = str(t.bin('etcd'))
    before = files(s.data_dir)
    assert 'cannot skip a minor version' in pinned(s, '3.7').failed_start()
    assert files(s.data_dir) == before
    wait_for_versions([pinned(s, '3.5').start()], '3.5', '3.5')
    s.ctl('put', 'b', '2')
    s.stop()

    s.binary = str(older['etcd'])
    assert s.start().ctl('get', 'a', 'c')[0] == 'a\n1\nb\n2\n'


def test_upgrade_from_etcd_one_version_at_a_time(t):
    s = t.server(binary=t.reference('3.5')['etcd']).start()
    wait_for_versions([s], '3.5', '3.5')
    s.ctl('put', 'a', '1')
    s.kill()
    s.binary = str(t.bin('etcd'))
    assert 'cannot skip a minor version' in pinned(s, '3.7').failed_start()
    for pin in ('3.6', '3.7'):
        wait_for_versions([pinned(s, pin).start()], pin, pin)
        s.stop()
    s.binary = str(t.reference('3.7')['etcd'])
    assert s.start().ctl('get', 'a')[0] == 'a\n1\n'


@pytest.mark.ci
@pytest.mark.parametrize('source, pin', [('3.5', '3.7'), ('3.7', '3.5'), ('3.7', '3.6')])
def test_directory_restored_without_the_pin(t, source, pin):
    """etcd's own etcdutl knows no pin. Real etcd serves the same combinations."""
    s = pinned(t.server(), source).start()
    wait_for_versions([s], source, source)
    s.ctl('put', 'a', '1')
    s.ctl('snapshot', 'save', 'snapshot.db')
    c = Cluster(t, size=2, args=['--heartbeat-interval=20', '--election-timeout=200'])
    for m in c.members:
        t.run([t.reference('3.7')['etcdutl'], 'snapshot', 'restore', 'snapshot.db', f'--data-dir={m.data_dir}', f'--name={m.name}',
               f'--initial-cluster={c.initial_cluster()}', f'--initial-advertise-peer-urls={m.peer_url}'])
        pinned(m, pin)
    m1 = c.members[0]
    if pin == '3.6':
        before = files(m1.data_dir)
        log = m1.failed_start()
        assert 'the snapshot restored into' in log and 'saved before the upgrade to 3.7' in log, log
        assert files(m1.data_dir) == before
        return
    for _ in range(2):
        wait_for_versions(c.start().members, pin, pin)
        assert c.ctl('get', 'a')[0] == 'a\n1\n'
        for m in c.members:
            m.kill()
    assert 'the data directory' in pinned(m1, source).failed_start()  # the exception ends when the leader sets a version


@pytest.mark.ci
@pytest.mark.parametrize('source, wrong', [('3.5', '3.7'), ('3.7', '3.5')])
def test_one_wrong_pin_after_a_restore(t, source, wrong):
    """The cluster version is replicated state, so one member must not change its own copy."""
    s = pinned(t.server(), source).start()
    wait_for_versions([s], source, source)
    s.ctl('snapshot', 'save', 'snapshot.db')
    c = Cluster(t, args=['--heartbeat-interval=20', '--election-timeout=200'])
    for m in c.members:
        pinned(m, wrong if m.name == 'm3' else source)
        t.run([t.bin('etcdutl'), 'snapshot', 'restore', 'snapshot.db', f'--data-dir={m.data_dir}', f'--name={m.name}',
               f'--initial-cluster={c.initial_cluster()}', f'--initial-advertise-peer-urls={m.peer_url}'], env=m.env)
    m3 = c.start().members[2]
    assert all(f'"etcdcluster":"{source}.0"' in m.get('/version')[1] for m in c.members)
    m3.stop()
    pinned(m3, source).start()
    wait_for_versions(c.wait().members, source, source)


@pytest.mark.ci
@pytest.mark.parametrize('source, pin', [('3.5', '3.7'), ('3.6', '3.5')])
def test_restart_while_a_restored_member_is_absent(t, source, pin):
    s = pinned(t.server(), source).start()
    wait_for_versions([s], source, source)
    s.ctl('snapshot', 'save', 'snapshot.db')
    c = Cluster(t, args=['--heartbeat-interval=20', '--election-timeout=200'])
    for m in c.members:
        t.run([t.bin('etcdutl'), 'snapshot', 'restore', 'snapshot.db', f'--data-dir={m.data_dir}', f'--name={m.name}',
               f'--initial-cluster={c.initial_cluster()}', f'--initial-advertise-peer-urls={m.peer_url}'], env=pinned(m, pin).env)
    m1, m2, m3 = c.members
    c.wait([m1.start(), m2.start()]).ctl('put', 'a', '1', members=[m1])
    wait_for_versions([m1, m2], pin, pin)
    m2.stop()
    c.wait([m1, m2.start()])
    m3.start()
    wait_for_versions(c.wait().members, pin, pin)
