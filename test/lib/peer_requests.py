"""Invalid requests to the peer port, and a comparison of the responses of two servers."""
import re
import socket

from cairn_test import HANG_S


def is_complete_response(got):
    head, found, body = got.partition(b'\r\n\r\n')
    length = re.search(rb'(?i)content-length: (\d+)', head)
    return found and length and len(body) >= int(length.group(1))


def raw_request(port, request):
    """Sends raw bytes to a peer port. Returns (status line, headers without Date, body)."""
    with socket.create_connection(('127.0.0.1', port), timeout=HANG_S) as s:
        s.sendall(request)
        s.settimeout(3)
        got = b''
        try:
            while not is_complete_response(got):
                more = s.recv(65536)
                if not more:
                    break
                got += more
        except TimeoutError:
            pass
    head, _, body = got.partition(b'\r\n\r\n')
    lines = head.decode().split('\r\n')
    headers = sorted(line.lower() for line in lines[1:] if not line.lower().startswith('date:'))
    return lines[0], headers, body


SNAP = (5).to_bytes(8, 'big') + b'\x08\x08\x10\x01\x18' + b'x'
INVALID_REQUESTS = [
    ('PUT', '/raft', {}), ('GET', '/raft', {}), ('POST', '/raft/stream/message/1', {}),
    ('GET', '/raft/snapshot', {}), ('POST', '/members', {}), ('GET', '/leases', {}),
    ('POST', '/version', {}), ('GET', '/members/promote/1', {}),
    ('POST', '/raft', {'X_Server_Version': '2.3.0'}), ('POST', '/raft', {'X_Server_Version': None}),
    ('POST', '/raft', {'X_Min_Cluster_Version': '9.0.0'}),
    ('POST', '/raft', {'X_Min_Cluster_Version': None}),
    ('POST', '/raft', {'X_Server_Version': 'rubbish'}),
    ('POST', '/raft', {'X_Etcd_Cluster_ID': 'abc'}),
    ('POST', '/raft/snapshot', {'X_Etcd_Cluster_ID': 'abc'}),
    ('GET', '/raft/stream/message/1', {'X_Etcd_Cluster_ID': 'abc'}),
    ('GET', '/raft/stream/msgappv2/1', {}), ('GET', '/raft/stream/x/1', {}),
    ('GET', '/raft/stream/message/xyz', {}), ('GET', '/raft/stream/message/1', {}),
    ('GET', '/raft/stream/message/', {}), ('GET', '/raft/stream/message', {}),
    ('GET', '/raft/stream/', {}),
    ('GET', '/health', {}), ('GET', '/', {}), ('GET', '/members/', {}), ('GET', '/leases/x', {}),
    ('GET', '/raft/', {}), ('GET', '/raft/foo', {}),
    ('POST', '/raft', {'body': b'\xff\xff'}), ('POST', '/raft', {'body': b'\x08\x01'}),
    ('POST', '/raft', {'body': b'\x08\x08\x10\x01\x18\x02'}),
    ('POST', '/raft/snapshot', {'body': b''}), ('POST', '/raft/snapshot', {'body': b'abc'}),
    ('POST', '/raft/snapshot', {'body': b'\xff' * 8}),
    ('POST', '/raft/snapshot', {'body': SNAP}),
    ('POST', '/members/promote/x', {}), ('POST', '/members/promote/77', {}),
    ('POST', '/leases', {'body': b'\xff'}), ('POST', '/leases', {'body': b'\x08\x63'}),
    ('POST', '/leases/internal', {'body': b'\x0a\x02\x08\x63'}),
    ('GET', '/members/hashkv', {'body': b'{"revision":99999}'}),
    ('GET', '/members/hashkv', {'body': b'{'}),
    ('GET', '/members/hashkv', {'body': b'{}', 'X_Etcd_Cluster_ID': 'abc'}),
]


def build_request(cluster, method, path, to, body=b'', **headers):
    h = {'Host': 'x', 'X-Etcd-Cluster-ID': f'{cluster:x}', 'X-Server-Version': '3.6.0',
         'X-Min-Cluster-Version': '3.0.0', 'X-Raft-To': f'{to:x}', 'Connection': 'close'}
    h.update({k.replace('_', '-'): v for k, v in headers.items()})
    if body or method == 'POST':
        h['Content-Length'] = str(len(body))
    text = f'{method} {path} HTTP/1.1\r\n'
    text += ''.join(f'{k}: {v}\r\n' for k, v in h.items() if v is not None)
    return text.encode() + b'\r\n' + body


def compare_rejections(cluster, sides, table=None):
    """Sends the requests of peer-protocol 2.4 to both sides, each given as (port, member ID).

    Status, headers and body must be equal after versions are masked.
    """
    different = []
    for method, path, more in table or INVALID_REQUESTS:
        got = []
        for port, to in sides:
            status, headers, body = raw_request(port, build_request(cluster, method, path, to, **more))
            headers = [re.sub(r'(version:.*?)3\.\d+\.\d+', r'\1VERSION', h) for h in headers]
            # The error text of Go's protobuf library differs between releases.
            if body.startswith(b'failed to decode raft message ('):
                headers = [h for h in headers if not h.startswith('content-length')]
                body = body[:body.index(b'(')]
            got.append((status, headers, body))
        if got[0] != got[1]:
            different.append(f'{method} {path} {more}\n  etcd  {got[0]}\n  cairn {got[1]}')
    assert not different, '\n' + '\n'.join(different)
