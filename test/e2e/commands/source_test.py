# SPDX-License-Identifier: Apache-2.0
"""Tests --source, and what the tools say about a damaged snapshot."""
import gzip
import json
import re

from backups import start_with_backup

NS = '/registry/namespaces/prod'


def ctl(t, *args, **options):
    """Runs with connection settings that cannot work."""
    env = {'TMPDIR': str(t.dir), 'ETCDCTL_ENDPOINTS': 'https://127.0.0.1:1', 'ETCDCTL_CACERT': 'missing', 'ETCDCTL_USER': 'asks'}
    return t.run([t.bin('cairnctl'), *args], env=env, **options)


def put(s, key, uid, **metadata):
    s.ctl('put', key, json.dumps({'metadata': {'uid': uid, **metadata}}))


def test_every_kind_of_source(t):
    s, url = start_with_backup(t)
    s.ctl('backup', 'wait')
    for value in ('old', 'new'):
        revision = s.json('put', '/registry/pods/prod/a', value)['header']['revision']
    s.ctl('backup', 'wait')
    s.ctl('snapshot', 'save', 's.db')
    top = s.json('top', '--interval=100ms')
    for running in (s.data_dir, s.data_dir / 'member/snap/db'):
        assert 'running' in ctl(t, 'get', 'a', '--source', running, ok=False)[1]
    s.kill()
    data = (t.dir / 's.db').read_bytes()
    (t.dir / 's.gz').write_bytes(gzip.compress(data[:5000]) + gzip.compress(data[5000:]))
    (t.dir / 'plain').write_bytes(data[:-32])
    t.run(['zstd', 's.db'])

    def files():
        return {path: path.stat().st_mtime_ns for path in t.dir.rglob('*')}
    before = files()
    for source in ('s.db', 's.gz', 's.db.zst', url, 'plain', s.data_dir):
        get = ['get', '--source', source, '/', '--prefix', '--print-value-only']
        out, err, _ = ctl(t, *get)
        assert out == 'new\n' and f'revision {revision}, 1 keys' in err and ('no checksum' in err) == (source == 'plain'), err
        assert ctl(t, *get, f'--rev={revision - 1}')[0] == 'old\n'
        assert 'LARGEST NAMESPACES' in ctl(t, 'top', '--source', source)[0]
    assert files() == before
    assert all(rows in ([], top[name]) for name, rows in json.loads(ctl(t, 'top', '--source=s.db', '-w', 'json')[0]).items())
    assert ctl(t, 'get', '--source', url, f'--to={revision - 1}', '/', '--prefix')[0].endswith('old\n')
    for args, text in ((['put', 'a', 'b', '--source=s.db'], 'unknown flag'), (['console', '--write', '--source=s.db'], 'read-only'),
                       (['get', 'a', '--source='], 'cannot open the source'), (['get', 'a', '--to=2'], 'need a backup URL')):
        assert text in ctl(t, *args, ok=False)[1]
    assert '--source' not in t.run([t.bin('etcdctl'), 'get', '--help'])[0]


def test_damaged_files(t):
    s = t.server().start()
    s.ctl('put', 'a', 'precious')
    s.ctl('snapshot', 'save', 's.db')
    data = (t.dir / 's.db').read_bytes()
    changed = data.replace(b'precious', b'previous')
    status, restore = [['etcdutl', 'snapshot', 'status'], ['cairnctl', 'snapshot', 'status']], [['etcdutl', 'snapshot', 'restore', '--data-dir=new']]
    get = [['cairnctl', 'get', 'a', '--source']]
    every = status + restore + get
    for content, text, commands in (
            (changed, 'checksum does not match', status + get), (b'', 'is empty', every), (data[:len(data) // 2], 'is truncated', every),
            (data[:8192 + 32], 'is truncated', every), (data[:-1], 'is truncated', every), (data + b'\n', 'extra bytes', every),
            (b'<html>', 'is not a snapshot', every), (gzip.compress(data), 'compressed with gzip', status + restore),
            (gzip.compress(data)[:-4], 'is truncated', get), (gzip.compress(changed), 'checksum does not match', get)):
        (t.dir / 'bad').write_bytes(content)
        for program, *args in commands:
            out, err, rc = t.run([t.bin(program), *args, 'bad'], ok=False)
            assert (rc, out) == (1, '') and text in err, (args, text, err)
    (t.dir / 'plain').write_bytes(data[:-32])
    for program, *args in status:
        assert 'has no checksum' in t.run([t.bin(program), *args, 'plain'])[1]


def test_similar_keys(t):
    s = t.server().start()
    for key in ('health', 'services/specs/prod/web', 'minions/n1', 'x.io/widgets/prod/frontend'):
        put(s, f'/registry/{key}', key)
    s.ctl('snapshot', 'save', 's.db')
    for typed, meant in (('services/prod/web', 'services/specs/prod/web'), ('nodes/n1', 'minions/n1'),
                         ('widgets/prod/frontend', 'x.io/widgets/prod/frontend'), ('x.io/widgets/prod/frontent', 'x.io/widgets/prod/frontend')):
        for source in ([], ['--source=s.db']):
            out, err, _ = s.ctl('get', f'/registry/{typed}', '--decode', *source)
            assert out == '' and err.endswith(f'Similar keys:\n  /registry/{meant}\n'), err


def test_undelete_finds_the_moment(t):
    s = t.server().start()
    put(s, '/registry/namespaces/kube-system', 'k')

    def create(*names):
        put(s, NS, names[0])
        for name in names:
            put(s, f'/registry/secrets/prod/{name}', name)

    def delete(uid):
        put(s, NS, uid, deletionTimestamp='now')
        s.ctl('del', '/registry/secrets/', '--prefix')
        s.ctl('snapshot', 'save', 'during.db')
        return s.json('del', NS)['header']['revision']

    def preview(source, selection='--namespace=prod', *flags):
        out, err, _ = s.ctl('undelete', f'--source={source}.db', selection, *flags, '--list', ok=False)
        return re.findall(r'\+ /registry/secrets/prod/(\w+)', out), 'as old as the snapshot' in out, err
    create('intended')
    s.ctl('snapshot', 'save', 'oldest.db')
    delete('intended')
    create('a')
    s.ctl('snapshot', 'save', 'older.db')
    create('a', 'b')
    revision = delete('a')
    s.ctl('snapshot', 'save', 'after.db')
    assert preview('oldest') == (['intended'], True, '')
    assert 'created again' in preview('older')[2] and preview('older', '-nprod', '--to=latest') == (['a'], True, '')
    assert preview('during') == preview('after') == preview('after', '--before-delete=/registry/secrets/') == (['a', 'b'], False, '')
    assert '--to latest' in preview('older', '--before-delete=/registry/secrets/')[2]
    assert 'Check the name' in preview('after', '--namespace=typo')[2]
    create('again')
    s.ctl('snapshot', 'save', 'recreated.db')
    assert preview('recreated', '-nprod', *re.search(r'(--to) (\d+)', preview('recreated')[2]).groups()) == (['a', 'b'], False, '')
    s.ctl('compaction', str(revision - 1))
    s.ctl('snapshot', 'save', 'compacted.db')
    assert 'use an older snapshot' in preview('compacted')[2]
    assert '2 applied' in s.ctl('undelete', '--source=after.db', '-n', 'prod', '--apply')[0]


def test_a_prefix_that_was_deleted_in_steps_across_a_compaction(t):
    s = t.server().start()
    for command in ('put /p/a 1', 'put /p/b 1', 'del /p/a', 'compaction 4', 'del /p/b', 'snapshot save s.db'):
        s.ctl(*command.split())
    assert 'which deletion' in s.ctl('undelete', '--source=s.db', '--before-delete=/p/', ok=False)[1]
