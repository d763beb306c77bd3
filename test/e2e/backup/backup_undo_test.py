# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl undelete`. It resets keys of a running cluster to a recovery point and
never overwrites concurrent writes.
"""
import base64
import json
import re
import signal
import subprocess

import pytest

from backups import run_backup, start_with_backup, wait_for_revision
from cairn_test import HANG_S, free_port, until

SUMMARY = re.compile(r'(\d+) to add, (\d+) to revert, (\d+) unchanged')

# A file repository's clock is the modification time of its files. This library advances it by SECONDS.
LATER_FILES = '''
#define _GNU_SOURCE
#include <fcntl.h>
#include <sys/stat.h>
int lstat64(const char *path, struct stat64 *st)
{
    int rv = fstatat64(AT_FDCWD, path, st, AT_SYMLINK_NOFOLLOW);
    st->st_mtim.tv_sec += SECONDS;
    return rv;
}
'''


def restart_later(t, s, seconds):
    s.stop()
    t.run(['cc', '-shared', '-fPIC', f'-DSECONDS={seconds}', '-o', 'later.so', '-x', 'c', '-'], input=LATER_FILES)
    s.env = {'LD_PRELOAD': str(t.dir / 'later.so'), 'ASAN_OPTIONS': 'verify_asan_link_order=0'}
    s.start()


def put(s, key, value):
    return s.json('put', key, value)['header']['revision']


def put_many(s, pairs):
    """Writes the pairs in transactions of 100 puts."""
    pairs = list(pairs)
    for i in range(0, len(pairs), 100):
        lines = ''.join(f'put {k} {v}\n' for k, v in pairs[i:i + 100])
        s.ctl('txn', input=f'\n{lines}\n\n')


def state(s, prefix=''):
    out = s.json('get', prefix, '--prefix')
    return {(kv['key'], kv['value']) for kv in out.get('kvs', [])}


def summary_counts(out):
    return [int(n) for n in SUMMARY.search(out).groups()]


def kube_object(name, terminating=False):
    """Returns a custom resource as kube-apiserver stores it."""
    meta = {'name': name, **({'deletionTimestamp': '2026-12-19T22:44:03Z'} if terminating else {})}
    return json.dumps({'kind': 'Thing', 'metadata': meta}, separators=(',', ':'))


def test_undelete_a_namespace(t):
    s, url = start_with_backup(t)
    ns = '/registry/namespaces/prod'
    put(s, ns, kube_object('prod'))
    for i in range(5):
        put(s, f'/registry/pods/prod/p{i}', kube_object(f'p{i}'))
    put(s, '/registry/services/specs/prod/web', kube_object('web'))
    put(s, '/registry/pods/production/x', kube_object('x'))
    wait_for_revision(t, url, put(s, '/registry/pods/prod/p0', kube_object('p0 again')))
    before = state(s)
    put(s, ns, kube_object('prod', True))  # kubectl delete namespace prod
    s.ctl('del', '/registry/pods/prod/', '--prefix')
    s.ctl('del', '/registry/services/specs/prod/web')
    put(s, ns, kube_object('prod is empty', True))
    s.ctl('del', ns)
    s.ctl('del', '/registry/pods/production/x')  # an unrelated deletion
    wait_for_revision(t, url, put(s, 'later', '1'))
    args = ['undelete', url, '--before-delete', ns, '--match', '/registry/*/prod/*']
    after = state(s)
    out = s.ctl(*args)[0]
    assert summary_counts(out) == [7, 0, 0] and 'nothing was changed' in out, out
    assert state(s) == after
    # the namespace comes last, because controllers can create nothing in it until then
    assert out.rindex(ns) > out.index('/registry/pods/prod/p1'), out
    assert '7 applied' in s.ctl(*args, '--apply')[0]
    assert len(before - state(s)) == 1  # x of production
    assert summary_counts(s.ctl(*args)[0]) == [0, 0, 7]
    log = run_backup(t, 'log', ns, url)[0]
    assert log.count(', terminating') == 2 and '  delete  ' in log, log
    # Undelete a single key, then a key whose value is encrypted.
    s.ctl('del', ns)
    encrypted = put(s, 'sealed', 'k8s:enc:aescbc:v1:key1:xyz')
    s.ctl('del', 'sealed')
    wait_for_revision(t, url, put(s, 'later', '2'))
    assert '1 applied' in s.ctl('undelete', url, '--before-delete', ns, '--apply')[0]
    err = s.ctl('undelete', url, '--before-delete', 'sealed', ok=False)
    assert err[2] != 0 and 'Kubernetes encrypts the values' in err[1], err
    assert 'does not fit --kube-prefix' in s.ctl('undelete', url, '--to', str(encrypted), '--prefix', 'sealed')[0]


def put_object(s, path, owner=None, **fields):
    """Stores an object whose UID is its name."""
    metadata = {'uid': path.split('/')[-1], 'ownerReferences': [{'uid': owner}] * bool(owner)}
    put(s, f'/registry/{path}', json.dumps({'metadata': metadata, **fields}))


@pytest.mark.nightly
def test_order_and_losses_of_a_namespace(t):
    s, _ = start_with_backup(t)
    order = ['configmaps/prod/c', 'statefulsets/prod/db', 'persistentvolumeclaims/prod/data', 'namespaces/prod']
    put_object(s, order[3])
    put_object(s, order[2], 'db', kind='PersistentVolumeClaim', spec={'volumeName': 'v1'})
    put_object(s, order[1])
    put_object(s, order[0])
    put_object(s, 'example.com/widgets/prod/w')
    put_object(s, 'secrets/prod/s', 'tenant')
    put_object(s, 'services/specs/prod/web', spec={'ports': [{'nodePort': 30080}]})
    for other in ('example.com/prod/cluster-scoped', 'pods/other/prod', 'pods/production/x'):
        put_object(s, other)
    undelete = ['undelete', '--namespace=prod']
    assert 'was not deleted' in s.ctl(*undelete, ok=False)[1]
    put(s, '/registry/namespaces/prod', kube_object('prod', True))
    assert 'still terminating' in s.ctl(*undelete, ok=False)[1]
    s.ctl('del', '/registry/', '--prefix')
    put_object(s, 'services/specs/other/new', spec={'ports': [{'nodePort': 30080}]})
    out, err, rc = s.ctl(*undelete, '--apply', ok=False)
    for text in ('1       0  PersistentVolumeClaim\n', 'its volume v1 was deleted', 'its owner tenant was not found',
                 'CustomResourceDefinition widgets.example.com', 'other/new now has its address or node port 30080', '4 applied'):
        assert text in out, out
    assert rc == 1 and '3 of the objects above' in err, err
    written = {kv['mod_revision']: base64.b64decode(kv['key']).decode() for kv in s.json('get', '/', '--prefix')['kvs']}
    assert [written[revision] for revision in sorted(written)][1:] == [f'/registry/{path}' for path in order]


@pytest.mark.nightly
def test_encrypted_objects_need_stopped_controllers(t):
    s, url = start_with_backup(t)
    for name in 'ab':
        revision = put(s, f'/registry/pods/prod/{name}', 'k8s:enc:aescbc:v1:key1:xyz')
    wait_for_revision(t, url, s.json('del', '/registry/', '--prefix')['header']['revision'])
    put(s, '/registry/pods/other/a', 'k8s:enc:aescbc:v1:key1:abc')
    args = ['undelete', '--prefix=/registry/', f'--to={revision}', '--apply']
    assert 'Stop kube-controller-manager' in s.ctl(*args, ok=False)[1] and len(state(s)) == 1
    assert '2 applied' in s.ctl(*args, '--controllers-stopped')[0]


def test_undelete_a_prefix(t):
    s, url = start_with_backup(t)
    prefix = '/registry/secrets/'
    put_many(s, [('/registry/secretstores/x', 'old'), *((f'{prefix}s{i}', 'old') for i in range(30))])
    before = state(s)
    deleted = s.json('del', prefix, '--prefix')['header']['revision']
    put(s, f'{prefix}s1', 'new')  # a controller creates it again
    wait_for_revision(t, url, s.json('del', '/registry/secretstores/x')['header']['revision'])
    assert 'add --prefix' in run_backup(t, 'log', prefix[:-1], url)[0]
    assert 'secretstores/x' in run_backup(t, 'log', prefix[:-1], url, '--prefix')[0]
    log = run_backup(t, 'log', prefix, url, '--limit=2')[0].splitlines()
    assert f'"{prefix}s1", version 1' in log[0] and log[1].endswith(f'revision {deleted}, "{prefix}s9" and 29 more'), log
    assert run_backup(t, 'log', prefix, url, '--deletions')[0].splitlines()[:-1] == log[1:2]

    def undelete(*args, ok=True):
        return ''.join(s.ctl('undelete', url, '--before-delete', *args, ok=ok)[:2])
    assert 'pass it to --prefix as well' in undelete(f'{prefix}s', ok=False)
    assert 'was not deleted' in undelete('/other/', ok=False)
    assert summary_counts(undelete(f'{prefix}s', '--prefix', f'{prefix}s')) == [29, 0, 0]
    assert summary_counts(undelete(prefix, '--match', '*/s2?')) == [10, 0, 0]
    out = undelete(prefix, '--apply')
    assert f'30 keys at revision {deleted}' in out and '29 applied' in out, out
    assert f'! {prefix}s1  skipped' in out and '1 skipped because they exist' in out, out
    assert s.ctl('get', f'{prefix}s1', '--print-value-only')[0] == 'new\n'
    assert '1 applied' in undelete(prefix, '--overwrite', '--apply')
    assert len(state(s) ^ before) == 1  # the unrelated deletion


def test_prefix_deleted_in_several_steps(t):
    """The user chooses the revision, because undoing only the newest deletion would look like a success."""
    s, url = start_with_backup(t)
    for name in 'abc':
        good = put(s, f'/pods/{name}', kube_object(name))
    before = state(s)
    put(s, '/pods/a', kube_object('a', True))
    s.ctl('del', '/pods/b')
    put(s, '/pods/b', kube_object('b again'))
    last = s.json('del', '/pods/', '--prefix')['header']['revision']
    wait_for_revision(t, url, last)
    _, err, rc = s.ctl('undelete', url, '--before-delete', '/pods/', '--apply', ok=False)
    assert rc != 0 and not state(s), err
    assert re.findall(r'--to (\d+) .*\((\d+) deleted', err) == [(str(good), '4'), (str(last - 1), '3')], err
    undelete = ['undelete', url, '--prefix', '/pods/', '--to']
    assert '1 of these keys will have a deletionTimestamp' in s.ctl(*undelete, str(last - 1))[0]
    assert 'deletionTimestamp' not in s.ctl(*undelete, str(good), '--apply')[0] and state(s) == before
    put(s, '/pods/c', kube_object('c', True))  # it is skipped, so its deletion continues
    assert '1 of these keys will have a deletionTimestamp' in s.ctl(*undelete, str(good))[0]


def test_earlier_deletion_under_a_prefix_stays_deleted(t):
    s, url = start_with_backup(t)
    put_many(s, ((f'/p/{name}', 'v') for name in 'abc'))
    wait_for_revision(t, url, s.json('del', '/p/a')['header']['revision'])
    restart_later(t, s, 600)
    before = state(s)
    s.ctl('del', '/p/', '--prefix')
    s.ctl('undelete', '--before-delete', '/p/', '--apply')  # waits for the upload by itself
    assert state(s) == before
    s.stop()
    s.args = []
    s.start().ctl('del', '/p/b')
    _, err, rc = s.ctl('undelete', url, '--before-delete', '/p/', '--apply', ok=False)
    assert rc == 1 and 'the newest deletion may be missing' in err, err


def test_a_deletion_before_the_change_log_names_the_base_backups(t):
    s, url = start_with_backup(t)
    ns = '/registry/namespaces/prod'

    def base_backup(day, revision):
        restart_later(t, s, day * 25 * 3600)
        until('there is a new base backup', lambda: list(t.dir.glob(f'store/*/image/{revision:019}-*/0*.zst')))
        return revision

    put(s, ns, kube_object('prod'))
    held = base_backup(1, put(s, '/registry/pods/prod/p', kube_object('p')))
    before = state(s)
    start = base_backup(2, s.json('del', '/registry/', '--prefix')['header']['revision'])
    wait_for_revision(t, url, put(s, 'later', '1'))
    for segment in t.dir.glob('store/*/log/0*'):  # as retention does
        if int(segment.name.split('-')[1]) < start:
            segment.unlink()
    for args in (('log', ns), ('log', ns, '--diff'), ('undelete', '--before-delete', ns),
                 ('undelete', '--before-delete', '/registry/'), ('undelete', '--namespace=prod')):
        out, err, rc = s.ctl('backup', *args, url, ok=False)
        assert (rc == 0) == (args[0] == 'log') and f'since revision {start} (' in out + err, (out, err)
        assert re.findall(r'--to (\d+)', out + err)[0] == str(held), (out, err)
    s.ctl('undelete', url, '--namespace=prod', '--to', str(held), '--apply')
    assert state(s, '/') == before


def test_overwrite_keeps_new_and_leased_keys(t):
    s, url = start_with_backup(t)
    lease = int(s.json('lease', 'grant', '10000')['ID'])
    s.ctl('put', 'leased', 'then', f'--lease={lease:x}')
    put_many(s, ((f'k{i:04}', f'v{i}') for i in range(700)))
    rev = put(s, 'a', 'then')
    before = state(s)
    s.ctl('del', 'k00', '--prefix')
    put(s, 'a', 'now')
    put(s, 'new', 'now')
    s.ctl('put', 'leased', 'now', f'--lease={lease:x}')
    wait_for_revision(t, url, put(s, 'k0700', 'now'))
    args = ['undelete', url, '--match=*', '--overwrite', '--to', str(rev)]
    out = s.ctl(*args)[0]
    assert summary_counts(out) == [100, 1, 600] and '1 skipped because they have leases' in out, out
    assert '101 applied' in s.ctl(*args, '--apply')[0]
    assert len(state(s) ^ before) == 4  # both values of the leased key, and the two new keys
    assert s.json('get', 'a')['header']['revision'] > rev


@pytest.mark.nightly
def test_interrupted_undelete_can_be_repeated(t):
    s, url = start_with_backup(t)
    put_many(s, ((f'k{i:05}', 'x' * 200) for i in range(20000)))
    rev = put(s, 'end', '1')
    before = state(s)
    s.ctl('del', 'k', '--prefix')
    wait_for_revision(t, url, put(s, 'end', '2'))
    args = ['undelete', url, '--match=*', '--overwrite', '--to', str(rev), '--apply']
    env = {'TMPDIR': str(t.dir)}
    for _ in range(2):
        p = subprocess.Popen([t.bin('cairnctl'), '--endpoints', s.endpoint, *args], env=env, stdout=subprocess.DEVNULL)
        t.processes.append(p)
        count_before = s.json('get', 'k', '--prefix', '--limit', '1').get('count', 0)
        until('some keys are restored', lambda: p.poll() is not None or
              s.json('get', 'k', '--prefix', '--limit', '1').get('count', 0) > count_before)
        p.send_signal(signal.SIGKILL)
        p.wait(HANG_S)
    s.ctl(*args, env=env)
    assert state(s) == before
    assert not list(t.dir.glob('cairn-copy-*'))


@pytest.mark.nightly
@pytest.mark.parametrize('overwrites', (False, True))
def test_concurrent_writes_are_preserved(t, overwrites):
    """Another client writes between the comparison and the update. The command blocks there because its output is
    not read.
    """
    s, url = start_with_backup(t)
    keys = [f'k{i:04}' for i in range(9000)]
    put_many(s, ((k, 'then') for k in keys))
    rev = put(s, 'end', '1')
    if overwrites:
        put_many(s, ((k, 'now') for k in keys))
    else:
        s.ctl('del', 'k', '--prefix')
    wait_for_revision(t, url, put(s, 'end', '2'))
    ctl = subprocess.Popen([t.bin('cairnctl'), '--endpoints', s.endpoint, 'undelete', url, '--to', str(rev),
                            '--prefix', 'k', f'--overwrite={overwrites}', '--apply'],
                           cwd=t.dir, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    t.processes.append(ctl)
    assert any('comparing revision' in ctl.stdout.readline() for _ in range(3))
    others = set(keys[::100])
    put_many(s, ((k, 'new') for k in others))
    s.ctl('del', keys[1])
    out, err = ctl.communicate(timeout=HANG_S)
    skipped = 91 if overwrites else 90
    assert out.count('skipped, modified concurrently') == skipped and f'{9000 - skipped} applied' in out, out[-2000:]
    assert (ctl.returncode, '91 keys were skipped' in err) == ((1, True) if overwrites else (0, False)), err
    want = {(k, 'new' if k in others else 'then') for k in keys if k != keys[1] or not overwrites}
    assert {(base64.b64decode(k).decode(), base64.b64decode(v).decode()) for k, v in state(s, 'k')} == want


@pytest.mark.nightly
def test_bad_input(t):
    s, url = start_with_backup(t)
    wait_for_revision(t, url, put(s, 'a', '1'))
    before = state(s)
    undelete = ['undelete']
    for args, text in ((undelete + [url, '--prefix', 'a'], 'specify either --to'),
                       (undelete + [url, '--to', '2', '--before-delete', 'a', '--prefix', 'a'], 'specify either --to'),
                       (undelete + [url, '--to', '2'], 'specify either --prefix'),
                       (undelete + [url, '--to', '2', '--prefix', 'a', '--match', 'b'], 'specify either --prefix'),
                       (undelete + [url, '--to', 'noon', '--prefix', 'a'], 'not a valid recovery target'),
                       (undelete + [url, '--before-delete', 'a'], 'was not deleted'),
                       (undelete + [url, 'x', '--to', '2', '--prefix', 'a'], 'too many arguments'),
                       (undelete + ['--prefix=a', url, '--to', '99999'], 'is not in the backup'),
                       (undelete + ['--prefix=a', f'file://{t.dir}/missing', '--to', '2'], 'missing')):
        out, err, rc = s.ctl(*args, '--apply', ok=False)
        assert rc != 0 and text in out + err, (args, out, err, rc)
    s.client_port, port = free_port(), s.client_port  # no server listens on this port
    assert s.ctl('--command-timeout=1s', *undelete, '--prefix=a', url, '--to', '2', ok=False)[2] != 0
    s.client_port = port
    assert state(s) == before
    assert 'unknown command' in s.ctl(*undelete, ctl='etcdctl', ok=False)[1]
