"""Writes data through etcd's v2 API."""
import json
import urllib.request

from cairn_test import HANG_S

KEYS = 20


def v2(server, method, path, body=None):
    request = urllib.request.Request(f'{server.url}/v2/keys/{path}', data=body, method=method)
    with urllib.request.urlopen(request, timeout=HANG_S) as r:
        return json.loads(r.read())


def fill(server):
    for i in range(KEYS):
        v2(server, 'PUT', f'dir/k{i}', b'value=v')
