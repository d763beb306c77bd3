# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl bootstrap`, and the restore of a lost cluster whose machines have --join."""
import concurrent.futures
import re

import pytest

from cairn_test import HANG_S, free_port, until
from join import JoinCluster, JoinMember
from pki import pki
from shell_restore import lose_all, restore_lost


def start_all(c):
    for m in c.members:
        m.start()
    return c


def cluster_id(c):
    ids = {s['header']['cluster_id'] for s in c.wait().status().values()}
    assert len(ids) == 1, ids
    return ids.pop()


def assert_all_wait(c, text):
    for m in c.members:
        m.wait_for_reason(text)
    assert not any((m.data_dir / 'member').exists() for m in c.members)


def with_backup(t):
    """Returns a running cluster whose backup has the key a."""
    (t.dir / 'repository').mkdir()
    c = JoinCluster(t, args=[f'--backup-to=file://{t.dir}/repository', '--backup-interval=1s'])
    start_all(c).ctl('bootstrap')
    c.ctl('put', 'a', '1')
    c.ctl('backup', 'wait', f'--backup-auth-key-file={c.dir}/backup-auth.key')
    return c


def test_concurrent_commands_create_one_cluster(t):
    c = start_all(JoinCluster(t))
    assert_all_wait(c, 'run `cairnctl bootstrap`')
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        outputs = list(pool.map(lambda m: m.ctl('bootstrap')[0], c.members))
    first = cluster_id(c)
    assert all(re.match(rf'Cluster {first:x} is (already )?running, with the members m., m., m.\.', out) for out in outputs), outputs
    assert c.json('put', 'a', '1')['header']['revision'] == 2
    before = c.listed()
    assert 'already running' in c.ctl('bootstrap')[0] and c.listed() == before
    c.wait_replaced(c.members[0].wipe().start(), before)

    # The permission is used up.
    for m in c.members:
        m.wipe()
    assert_all_wait(start_all(c), 'has no data either')
    c.ctl('bootstrap')
    assert cluster_id(c) != first and c.ctl('get', 'a')[0] == ''


@pytest.mark.nightly
def test_member_check(t):
    c = start_all(JoinCluster(t))
    first, *others = c.members
    assert_all_wait(c, 'run `cairnctl bootstrap`')

    def check(members, *flags, at=(first, others[0])):
        out, err, rc = c.ctl('member', 'check', c.join_list(members), *flags, members=at, ok=False)
        return rc, out + err
    rc, text = check([first], at=[first])
    assert rc == 1 and 'cannot be checked' in text, text
    assert check([first], '--allow-unreachable', at=[first])[0] == 0
    c.ctl('bootstrap')
    assert check(c.members) == (0, 'The list has every member of the cluster.\n')
    assert check(others)[0] == 128

    for m in others:  # it needs no quorum
        m.kill()
    rc, text = check([first], '--allow-unreachable')
    assert rc == 1 and sorted(re.findall(r'cairnctl member remove (\w+)', text)) == ['m2', 'm3'], text


@pytest.mark.parametrize('pin', [None, '3.5'])
def test_single_member_without_tls(t, pin):
    s = t.server(name='m1', args=[f'--compatibility-version={pin}'] if pin else [])
    s.args += [f'--join=m1=127.0.0.1:{s.peer_port}']
    s.start(wait=False).ctl('bootstrap')
    s.ctl('put', 'a', '1')
    assert f'"etcdcluster":"{pin or "3.7"}.0"' in s.get('/version')[1]
    s.kill()
    assert s.start().ctl('get', 'a', '--print-value-only')[0] == '1\n'
    s.stop()
    if not pin:
        etcd = t.server(name='m1', data_dir=s.data_dir, binary=t.reference('3.7')['etcd']).start()
        assert etcd.ctl('get', 'a', '--print-value-only')[0] == '1\n'


@pytest.mark.nightly
@pytest.mark.parametrize('victim', [0, 1], ids=['requested', 'other'])
@pytest.mark.parametrize('is_wiped', [False, True], ids=['killed', 'wiped'])
@pytest.mark.parametrize('failpoint', ['joinAfterBootstrapStaged', 'joinBeforeBootstrapStart'])
def test_machine_dies_during_the_bootstrap(t, failpoint, is_wiped, victim):
    c = JoinCluster(t)
    m = c.members[victim]
    m.env = {'GOFAIL_FAILPOINTS': f'{failpoint}=panic'}
    start_all(c)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        command = pool.submit(c.members[0].ctl, 'bootstrap', '--wait=2m')
        assert m.process.wait(HANG_S) != 0
        m.env = {}
        (m.wipe() if is_wiped else m).start()
        command.result()
    until('three voters', lambda: sorted(e[1:] for e in c.listed().values()) == [(m.name, False) for m in c.members])
    cluster_id(c)
    c.ctl('put', 'a', '1')
    c.assert_equal()


@pytest.mark.nightly
def test_refusals_change_nothing(t):
    c = JoinCluster(t)
    m1, m2, m3 = c.members
    metrics = free_port()
    m1.args = [f'--listen-metrics-urls=http://127.0.0.1:{metrics}']

    def refused(*args):
        _, error, rc = m1.ctl('bootstrap', '--wait=4s', *args, ok=False)
        assert rc == 1 and not any(m.data_dir.exists() for m in c.members), error
        return error.split('Error: ')[1]

    for m in (m1, m2):
        m.start().wait_for_reason('no member responds')
    assert f'm3 ({m3.peer_url}): connection refused' in refused()

    m3.join = c.join_list([*c.members, JoinMember(c, 'm4'), JoinMember(c, 'm5')])
    m3.start().wait_for_reason('no member responds')
    assert 'Use the same --join on all' in refused()

    m3.join, m3.args = None, [f'--backup-to=file://{t.dir}/missing']
    m3.wipe().start().wait_for_reason('cannot be read')
    assert 'm3: the backup repository cannot be read' in refused()

    m3.args = []
    m3.wipe().start().wait_for_reason('run `cairnctl bootstrap`')
    pki(t, 'issue', 'alice')
    assert 'common name root' in refused(f'--cert={c.dir}/clients/alice.crt', f'--key={c.dir}/clients/alice.key')
    assert t.run([str(t.bin('cairnctl')), f'--endpoints=127.0.0.1:{metrics}', 'bootstrap', '--wait=2s'], ok=False)[2] == 1
    assert_all_wait(c, 'run `cairnctl bootstrap`')


@pytest.mark.nightly
def test_repository_that_was_just_mounted_prevents_a_new_cluster(t):
    c = with_backup(t)
    for m in c.members:
        m.wipe()
    repository = t.dir / 'repository'
    repository.rename(t.dir / 'mount')
    repository.mkdir()
    assert_all_wait(start_all(c), 'run `cairnctl bootstrap`')
    (t.dir / 'mount').rename(repository)
    assert 'repository is not empty' in c.ctl('bootstrap', ok=False)[1]
    assert_all_wait(c, 'contains a backup')


@pytest.mark.parametrize('flag', ['--restore=5', '--restore=latest', '--restore-from=file://{}/other'])
def test_requested_restore_prevents_a_new_cluster(t, flag):
    for name in ('repository', 'other'):
        (t.dir / name).mkdir()
    c = start_all(JoinCluster(t, size=1, args=[f'--backup-to=file://{t.dir}/repository', flag.format(t.dir)]))
    c.members[0].wait_for_reason('no member responds')
    assert 'is set to restore a backup' in c.ctl('bootstrap', ok=False)[1]


@pytest.mark.nightly
def test_empty_machine_joins_when_the_cluster_returns(t):
    c = with_backup(t)
    before = c.listed()
    m1, m2, m3 = c.members
    c.ctl('put', 'b', '2')
    for m in c.members:
        m.kill()
    m3.wipe().start()
    m3.wait_for_reason('contains a backup')
    m1.start()
    m2.start()
    c.wait_replaced(m3, before)
    assert m3.ctl('get', 'b', '--print-value-only')[0] == '2\n'


@pytest.mark.nightly
def test_machine_that_is_not_in_the_backup_joins_afterward(t):
    c = with_backup(t)
    c.members += [JoinMember(c, 'm4'), JoinMember(c, 'm5')]
    restore_lost(lose_all(c))
    assert c.members[4].ctl('get', 'a', '--print-value-only')[0] == '1\n'


def test_wal_that_returns_counts_as_data(t):
    (t.dir / 'repository').mkdir()
    c = JoinCluster(t, size=1, args=[f'--backup-to=file://{t.dir}/repository', '--backup-interval=1s',
                                     f'--wal-dir={t.dir}/wal'])
    m = start_all(c).members[0]
    c.ctl('bootstrap')
    c.ctl('backup', 'wait', f'--backup-auth-key-file={c.dir}/backup-auth.key')
    c.ctl('put', 'b', '2')
    m.wipe()
    (t.dir / 'wal').rename(t.dir / 'unmounted')
    m.start()
    m.wait_for_reason('contains a backup')
    (t.dir / 'unmounted').rename(t.dir / 'wal')
    until('the WAL is found', lambda: "the member's data has appeared" in m.log())
