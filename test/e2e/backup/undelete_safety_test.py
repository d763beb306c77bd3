# SPDX-License-Identifier: Apache-2.0
"""Tests what `cairnctl undelete` refuses, and that the tools' temporary files are private."""
import json
import os
import re

from backups import start_with_backup
from cairn_test import Skip

CRD = 'apiextensions.k8s.io/customresourcedefinitions'
NOBODY = 65534


def obj(uid, owner=None, terminating=False, **fields):
    metadata = {'uid': uid, 'ownerReferences': [{'uid': owner}] * bool(owner), 'deletionTimestamp': 'now' if terminating else None}
    return json.dumps({'metadata': metadata, **fields})


def volume(uid, claim, policy='Delete'):
    return obj(uid, spec={'claimRef': {'uid': claim}, 'persistentVolumeReclaimPolicy': policy})


def encrypted(key, text='x'):
    return f'k8s:enc:aescbc:v1:{key}:{text}'


def kms(key):
    return f'k8s:enc:kms:v2:plugin:\x0a\x01x\x12\x01{key}'


# key, old value, later values (None deletes it), part of the reason (None: the old value returns)
CASES = [
    ('persistentvolumeclaims/p/new', obj('c1'), [None, obj('c2')], 'another object now'),
    ('configmaps/p/replaced', obj('m1'), [obj('m2')], 'another object now'),
    ('configmaps/p/undeleted', obj('m3', data=1), [None, obj('m3', data=2)], None),
    ('configmaps/p/orphan', obj('m4', 'm3'), [obj('m4')], 'lost an owner'),
    ('configmaps/p/kept', obj('m5', terminating=True), [obj('m5')], 'deletion had begun'),
    ('configmaps/p/child', obj('m6', 'm1'), [None], 'owner m1 was not found'),
    ('configmaps/p/a-grandchild', obj('m7', 'm6'), [None], 'owner m6 was not found'),
    ('configmaps/p/forged', obj('m8', '\x1b[2J\n+ x', kind='\x1b\x9b'), [None], r'owner \x1b[2J\n+ x was'),
    ('secrets/p/new', encrypted('k2'), [None, encrypted('k2', 'y')], 'another object now'),
    ('secrets/p/changed', encrypted('k2'), [encrypted('k2', 'y')], None),
    ('secrets/p/rewritten', encrypted('k1'), [encrypted('k2')], 'now uses k8s:enc:aescbc:v1:k2'),
    ('secrets/p/rotated', encrypted('k1'), [None], 'stored as k8s:enc:aescbc:v1:k1'),
    ('secrets/p/plain', obj('s1'), [None], 'stored as plaintext'),
    ('roles/p/only', encrypted('k2'), [None], 'Create any object of this kind'),
    ('rolebindings/p/kms', kms('a'), [kms('b')], 'now uses k8s:enc:kms:v2:plugin:b'),
    ('persistentvolumes/rebound', volume('v1', 'c1'), [volume('v1', 'c2')], 'could delete the volume'),
    ('persistentvolumes/retained', volume('v2', 'c2'), [volume('v2', 'c2', 'Retain')], 'could delete the volume'),
    ('persistentvolumes/unclaimed', volume('v3', 'c1'), [None], 'without its claim'),
    ('statefulsets/p/s', obj('t', spec={'persistentVolumeClaimRetentionPolicy': {'whenScaled': 'Delete'}}), [obj('t')], 'live claims'),
    ('namespaces/gone', obj('n', terminating=True), [None], 'deletion had begun'),
    (f'{CRD}/ws.x.io', obj('d', status={'storedVersions': ['v1']}), [obj('d', status={'storedVersions': ['v2']})], 'definition lacks'),
    ('x.io/ws/p/old', obj('w1', apiVersion='x.io/v1'), [None], 'no longer stores the version v1'),
    ('x.io/ws/p/current', obj('w2', apiVersion='x.io/v2'), [None], None),
    ('resourceclaims/p/r', obj('r', apiVersion='resource.k8s.io/v1alpha2'), [None], 'still reads resource.k8s.io/v1alpha2'),
    ('pods/p/live', obj('p1', 'm3'), [], None),
    ('pods/p/surplus', obj('p2', 'm3'), [None], 'its owner has others'),
]


def write(s, path, value):
    return s.json(*(['del', f'/registry/{path}'] if value is None else ['put', f'/registry/{path}', value]))['header']['revision']


def test_hazards(t):
    s, _ = start_with_backup(t)
    revision = max(write(s, path, old) for path, old, _, _ in CASES)
    for path, _, later, _ in CASES:
        for value in later:
            write(s, path, value)
    s.ctl('backup', 'wait')
    undelete = ['undelete', f'--to={revision}', '--controllers-stopped']
    preview = s.ctl(*undelete, '--prefix=/registry/persistentvolumeclaims/')[0]
    assert '--overwrite' not in preview and 'as YAML' in preview, preview
    assert '1 to add' in s.ctl(*undelete, '--match=/registry/x.io/ws/p/current')[0]  # its definition is outside the selection
    out, _, rc = s.ctl(*undelete, '--prefix=/registry/', '--overwrite', '--apply', ok=False)
    assert rc == 1 and out.replace('\n', '').isprintable(), out
    reasons = dict(re.findall(r'^! /registry/(\S+)  skipped: (.*)', out, re.M))
    for path, old, later, reason in CASES:
        assert reason in reasons.get(path, '') if reason else path not in reasons, (path, out)
        assert s.ctl('get', f'/registry/{path}', '--print-value-only')[0][:-1] == ((later[-1] or '') if reason else old), path
    decoded = s.ctl('get', '/registry/configmaps/p/forged', '--decode', f'--rev={revision}')[0]
    assert (decoded + s.ctl('backup', 'log', '/registry/configmaps/p/', '--diff')[0]).replace('\n', '').isprintable()


def test_the_source_must_be_from_this_cluster(t):
    (source, url), (other, _) = start_with_backup(t.part('a')), start_with_backup(t.part('b'))
    source.ctl('put', 'a', '1')

    def undelete(*args):
        source.ctl('backup', 'wait')
        return other.ctl('backup', 'undelete', url, '--prefix=a', '--to=latest', *args, ok=False)  # the old name
    out, err, rc = undelete('--apply')
    assert rc == 1 and 'nothing shows' in err and 'timeline ID' in out, (out, err)
    write(source, 'namespaces/kube-system', obj('first'))
    write(other, 'namespaces/kube-system', obj('second'))
    out, err, rc = undelete()
    assert rc == 1 and 'another Kubernetes cluster' in err and re.search('source: .*first.*\ncluster: .*second', out), (out, err)
    assert '1 to add' in undelete('--allow-other-cluster')[0]
    write(other, 'namespaces/kube-system', obj('first'))
    assert '1 applied' in undelete('--apply')[0]


def test_files_of_another_user_are_not_adopted(t):
    if os.geteuid() != 0:
        raise Skip('needs root')
    s, _ = start_with_backup(t)
    s.ctl('put', 'a', 'secret')
    s.ctl('backup', 'wait')
    shared, victim = t.dir / 'shared', t.dir / 'victim'
    shared.mkdir()
    shared.chmod(0o777)
    theirs = shared / 'cairn-copy-x.part'
    (theirs / 'copy').mkdir(parents=True)
    (theirs / 'cairn-copy.lock').touch()
    os.chown(theirs, NOBODY, NOBODY)
    undelete = ['undelete', '--prefix=a', '--to=latest']
    for args in ([*undelete, '--dir'], ['backup', 'serve', '--dir'], ['backup', 'check', '--file']):
        assert 'not private to your user' in s.ctl(*args, str(theirs), ok=False)[1]
    s.ctl(*undelete, env={'TMPDIR': str(shared)})
    assert list(shared.iterdir()) == [theirs] and (theirs / 'copy').exists()
    for name in ('saved.db.part', 'fetched.db'):
        (shared / name).symlink_to(victim)
    s.ctl('snapshot', 'save', 'shared/saved.db')
    s.ctl('backup', 'get', 'shared/fetched.db', ok=False)
    assert not victim.exists()
    s.stop()
    recover = [t.bin('cairnutl'), 'recover', s.data_dir]
    assert 'not private to your user' in t.run([*recover, 'shared/cairn-copy-x'], ok=False)[1]
    t.run([*recover, 'shared/recovered.db'])
