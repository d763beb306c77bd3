# SPDX-License-Identifier: Apache-2.0
"""The commands of `cairnctl backup` use the cluster's repository, and need no cluster with a URL."""
import time

import pytest

from backups import cluster, key_pair, run_backup, start_with_backup


def test_the_clusters_repository_over_tls_and_encrypted(t):
    """--key is the TLS key here, next to --backup-key."""
    crt, key = key_pair(t, 'safe', ['rsa:2048'])
    c, url = cluster(t, interval_s=1, size=1, is_tls=True)
    c.args += ['--backup-encrypt-to', crt]
    c.start()
    c.ctl('backup', 'wait')
    revision = c.json('put', 'a', '1')['header']['revision']
    c.ctl('put', 'a', '2')
    c.ctl('backup', 'wait')
    with_key = ['--backup-key', str(key)]
    assert 'newest' in c.ctl('backup', 'ls')[0]
    assert 'version 2' in c.ctl('backup', 'log', 'a', *with_key)[0]
    assert 'with --backup-key' in c.ctl('backup', 'get', 'no.db', ok=False)[1]
    assert f'revision {revision} ' in c.ctl('backup', 'get', 'a.db', f'--to={revision}', *with_key)[0]
    c.ctl('backup', 'undelete', '--prefix', 'a', f'--to={revision}', '--overwrite', '--apply', *with_key)
    assert c.ctl('get', 'a', '--print-value-only')[0] == '1\n'
    c.members[0].stop()
    _, err, rc = c.ctl('backup', 'ls', '--command-timeout=1s', ok=False)
    assert rc != 0 and 'pass the repository URL as an argument' in err, err
    for command in (['ls'], ['log', 'a', *with_key], ['get', 'b.db', *with_key], ['get', 'c.db', '--key', key]):
        run_backup(t, *command, url)


def test_restore_to_a_directory_with_a_trailing_slash(t):
    _, url = start_with_backup(t)
    run_backup(t, 'get', 'point.db', url)
    (t.dir / 'empty').mkdir()
    for data_dir in ('missing/', 'empty//'):
        t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', 'point.db', '--data-dir', data_dir])
        assert [p.name for p in (t.dir / data_dir).iterdir()] == ['member']


@pytest.mark.nightly
def test_relative_times(t):
    s, _ = start_with_backup(t)
    s.ctl('put', 'a', 'old')
    time.sleep(3)  # time marks have a resolution of 1 s
    then = time.time()
    time.sleep(5)
    s.ctl('put', 'a', 'new')
    _, err, _ = s.ctl('backup', 'undelete', '--prefix', 'a', '--to', f'-{round(time.time() - then)}s', '--overwrite',
                      '--apply')
    assert 'resolved a relative time' in err and s.ctl('get', 'a', '--print-value-only')[0] == 'old\n'
    for to, text in (('-10', 'not a relative time'), ('--5m', 'not a relative time'), ('-60000d', 'not a relative time'),
                     ('-2d', 'Error')):
        _, err, rc = s.ctl('backup', 'get', 'x.db', f'--to={to}', ok=False)
        assert rc != 0 and text in err, (to, err)


@pytest.mark.nightly
def test_undelete_after_a_revision_bump(t):
    """Each bump leaves a record with an empty key in the database."""
    s = t.server().start()
    s.ctl('put', 'a', '1')
    for i in range(2):
        s.ctl('snapshot', 'save', f'{i}.db')
        s.stop()
        s = t.server(data_dir=t.dir / f'bumped{i}')
        peer = f'http://127.0.0.1:{s.peer_port}'
        t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', f'{i}.db', '--data-dir', str(s.data_dir), '--bump-revision', '1000',
               '--mark-compacted', '--initial-cluster', f'default={peer}', '--initial-advertise-peer-urls', peer])
        (t.dir / f'store{i}').mkdir()
        s.args = ['--backup-to', f'file://{t.dir}/store{i}', '--backup-interval', '1s']
        s.start()
        s.ctl('backup', 'wait')
        revision = s.json('get', 'a')['header']['revision']
        s.ctl('put', 'b', '2')
        s.ctl('del', 'a')
        s.ctl('backup', 'wait')
        assert '1 to add, 0 to revert, 0 unchanged' in s.ctl('backup', 'undelete', '--match=*', f'--to={revision}')[0]
        s.ctl('backup', 'undelete', '--match=*', f'--to={revision}', '--apply')
        assert s.ctl('get', '', '--prefix')[0] == 'a\n1\nb\n2\n'
        s.ctl('del', 'b')
