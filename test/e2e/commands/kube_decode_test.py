# SPDX-License-Identifier: Apache-2.0
"""Tests `get --decode`, `backup log --diff` and the sizes in `top`. test/interop/kube_undelete_test.py compares with kubectl."""
import base64
import json
import re

import pytest

from api import field
from grpc_client import Client

WEB, SECRET = '/registry/deployments/prod/web', '/registry/secrets/prod/s'


def stored(api_version, kind, body, metadata=b''):
    return b'k8s\0' + field(1, field(1, api_version) + field(2, kind)) + field(2, field(1, field(1, b'web') + field(2, b'') + metadata) + body)


def deployment(replicas):
    return stored(b'apps/v1', b'Deployment', field(2, field(1, replicas) + field(99, b'new') + field(99, 7)),
                  field(8, field(1, 1767225600)) + field(17, field(1, b'kubectl')))


def secret(password):
    return stored(b'v1', b'Secret', field(2, field(1, b'password') + field(2, password)) + field(99, password),
                  field(12, field(1, b'last-applied') + field(2, password * 10)))


def test_decode(t):
    s = t.server().start()
    for key, value in {WEB: deployment(3), SECRET: secret(b'hunter2'), '/x/cut': secret(b'hunter2')[:-1], '/x/plain': b'\xff\x1b',
                       '/x/new': stored(b'x/v1', b'New', field(2, 1)), '/x/sealed': b'k8s:enc:aescbc:v1:k:x'}.items():
        Client(s.client_port).put(key.encode(), value)
    assert s.ctl('get', WEB, '--decode')[0] == '''apiVersion: apps/v1
kind: Deployment
metadata:
  creationTimestamp: "2026-01-01T00:00:00Z"
  name: web
  resourceVersion: "2"
spec:
  "99":
  - new
  - 7
  replicas: 3
  selector: null
'''
    assert s.json('get', WEB, '--decode', '--show-managed-fields')['metadata']['managedFields'] == [{'manager': 'kubectl'}]
    encoded = base64.b64encode(b'hunter2').decode()
    assert s.json('get', SECRET, '--decode', '--show-secrets')['data'] == {'password': encoded}
    out, err, rc = s.ctl('get', '/', '--prefix', '--decode', '-w', 'json', ok=False)
    assert rc == 1 and '2 of 6 values cannot be decoded' in err and 'hunter2' not in out + err and encoded not in out
    values = {o['key']: o['value'] for o in map(json.loads, out.splitlines())}
    assert values['/x/plain'] == r'"\xff\x1b"' and values['/x/new']['2'] == 1 and values['/x/new']['metadata']['name'] == 'web'
    assert 'unknown flag: --decode' in s.ctl('get', WEB, '--decode', ctl='etcdctl', ok=False)[1]


@pytest.mark.nightly
def test_diff(t):
    s, url = t.server().start(), f'file://{t.dir}/backup'
    Client(s.client_port).put(WEB.encode(), deployment(3))  # only the base backup has this version
    s.stop()
    (t.dir / 'backup').mkdir()
    s.args += [f'--backup-to={url}']
    s.start().ctl('backup', 'wait')
    for key, value in (WEB, deployment(5)), (SECRET, secret(b'hunter2')), (SECRET, secret(b'hunter3')), (WEB, deployment(5)):
        Client(s.client_port).put(key.encode(), value)
    s.ctl('del', WEB)
    out = s.ctl('backup', 'log', '/registry/', '--diff')[0]
    deleted, same, changed, created, scaled, _ = out.split('\n\n')
    assert re.fullmatch(rf'put  \S+Z  revision 3, "{WEB}"\n  spec:\n-   replicas: 3\n\+   replicas: 5', scaled), scaled
    assert '- kind: Deployment' in deleted and '(same value)' in same and '+ kind: Secret' in created
    assert '+   password: <hidden, changed>' in changed and 'hunter' not in out and 'aHVudGVy' not in out
    assert '-   password: aHVudGVyMg==' in s.ctl('backup', 'log', SECRET, '--diff', '--limit=1', '--show-secrets')[0]
    for mark in 'ab':
        s.ctl('put', 'long', input=''.join(f'{i}{mark * (i % 5998 == 0)}\n' for i in range(6000)))
    assert len(s.ctl('backup', 'log', 'long', '--diff', '--limit=1')[0].splitlines()) < 10


def test_top_counts_history(t):
    s, hot = t.server().start(), '/registry/example.com/widgets/ci/status'
    caller = Client(s.client_port)
    for i in range(40):
        caller.put(hot.encode(), b'x' * 20000)
        caller.put(b'/registry/secrets/prod/%d' % i, b'x' * 10000)
        caller.put(b'/registry/services/specs/ci/%d' % (i // 2), b'x' * 5000)
    revision = s.json('del', '/registry/services/', '--prefix')['header']['revision']

    def sizes():
        """Returns the largest prefixes, namespaces and key, with their sizes in 100 kB."""
        top = s.json('top', '--interval=100ms')
        return [(next(iter(row.values())), round(row['stored_bytes'] / 1e5))
                for row in top['largest'] + top['largest_namespaces'] + top['largest_keys'][:1] if row['stored_bytes'] > 5e4]
    want = [('/registry/example.com/widgets/', 8), ('/registry/secrets/', 4), ('/registry/services/specs/', 2), ('ci', 10), ('prod', 4), (hot, 8)]
    text = s.ctl('top', '--interval=100ms')[0]
    assert sizes() == want and re.search(rf'LARGEST KEYS\n +1 +20 kB +80\d kB +{hot}', text), text
    s.stop()
    s.start()
    assert sizes() == want
    s.ctl('compaction', str(revision), '--physical')
    assert sizes() == [('/registry/secrets/', 4), ('prod', 4)]
