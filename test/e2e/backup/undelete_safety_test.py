# SPDX-License-Identifier: Apache-2.0
"""Tests what `cairnctl undelete` refuses, and that the tools' temporary files are private."""
import json
import os
import re

from backups import start_with_backup
from cairn_test import Skip

CRD = 'apiextensions.k8s.io/customresourcedefinitions'
NOBODY = 65534


def obj(uid, owner=None, terminating=False, labels=None, **fields):
    metadata = {'uid': uid, 'ownerReferences': [{'uid': owner}] * bool(owner), 'deletionTimestamp': 'now' if terminating else None}
    return json.dumps({'metadata': metadata | {'labels': labels}, **fields})


def volume(uid, claim, policy='Delete'):
    return obj(uid, spec={'claimRef': {'uid': claim}, 'persistentVolumeReclaimPolicy': policy})


def definition(version):
    return obj('d', spec={'names': {'kind': 'W'}}, status={'storedVersions': [version]})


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
    ('configmaps/p/forged', obj('m8', '\x1b[2J\n+ x', kind='\x1b\x9b', data='\u202e'), [None], r'owner \x1b[2J\n+ x was'),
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
    (f'{CRD}/ws.x.io', definition('v1'), [definition('v2')], 'definition lacks'),
    ('x.io/ws/p/old', obj('w1', kind='W', apiVersion='x.io/v1'), [None], 'no longer stores the version v1'),
    ('x.io/ws/p/current', obj('w2', kind='W', apiVersion='x.io/v2'), [None], None),
    ('resourceclaims/p/r', obj('r', apiVersion='resource.k8s.io/v1alpha2'), [None], 'still reads resource.k8s.io/v1alpha2'),
    ('pods/p/live', obj('p1', 'm3'), [], None),
    ('pods/p/surplus', obj('p2', 'm3'), [None], 'its owner has others'),
    ('x.io/ws/p/kind', obj('w3', kind='Other', apiVersion='x.io/v2'), [None], 'another kind or scope'),
    ('x.io/ws/scope', obj('w4', kind='W', apiVersion='x.io/v2'), [None], 'another kind or scope'),
    ('jobs/p/j', obj('j', spec={'ttlSecondsAfterFinished': 1}), [obj('j')], 'Change it with kubectl'),
    ('minions/n', obj('o', spec={'taints': [{'effect': 'NoExecute'}]}), [obj('o')], 'evict live pods'),
    ('persistentvolumes/imported', volume('v4', 'c2'), [None], 'the same storage'),
    ('pods/q/live', obj('q1', labels={'a': '1'}), [], None),
    ('replicasets/q/adopts', obj('q2', spec={'selector': {'matchLabels': {'a': '1'}}}), [None], 'adopt live pods'),
    ('replicasets/q/live', obj('q3', spec={'selector': {'matchLabels': {'a': '2'}}}), [], None),
    ('pods/q/adopted', obj('q4', labels={'a': '2'}), [None], 'could adopt it'),
    ('pods/q/alone', obj('q5', labels={'a': '3'}), [None], None),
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
    decoded = ''.join(s.ctl('get', '/registry/configmaps/p/forged', '--decode', f'--rev={revision}', '-w', w)[0] for w in ('simple', 'json'))
    assert (decoded + s.ctl('backup', 'log', '/registry/configmaps/p/', '--diff')[0]).replace('\n', '').isprintable()


def test_junk_and_a_wrong_prefix(t):
    s, _ = start_with_backup(t)
    write(s, 'namespaces/kube-system', encrypted('k'))
    write(s, 'pods/p/junk', 'garbage')
    revision = write(s, 'pods/p/a', json.dumps({'metadata': {'name': 'a', 'namespace': 'p', 'managedFields': []}}))
    s.ctl('del', '/registry/pods/', '--prefix')
    s.ctl('backup', 'wait')
    undelete = ['undelete', f'--to={revision}', '--prefix=/registry/pods/']
    assert 'junk  skipped: it is no Kubernetes object' in s.ctl(*undelete)[0]
    for prefix in ('registry', '/', '/registry/pods'):
        assert 'p/a  skipped: its key does not fit' in s.ctl(*undelete, f'--kube-prefix={prefix}')[0]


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
