"""An etcd member proposes entries that Cairn would not propose. Cairn must apply them as etcd does, and restart."""
import pytest

from api import AUTH, CLUSTER, KV, LEASE, MAINTENANCE, field
from cluster import Cluster
from grpc_client import Client, Status

# etcd copies unknown fields into the entry. The tags are those of the fields 14 and 15.
UNKNOWN = [b'\x7b' * 5000 + b'\x7c' * 5000,  # nested groups
           b'\x7b\x80\x80\x80\x80\x10\x01\x7c']  # field 2^29 in a group


@pytest.mark.parametrize('version', ['3.6', pytest.param('3.7', marks=pytest.mark.ci)])
def test_entries_from_etcd(t, version):
    c = Cluster(t, size=2, binary=[t.reference(version)['etcd'], t.bin('etcd')]).start()
    etcd, cairn = c.members
    client = Client(etcd.client_port)
    client.call(AUTH + 'RoleAdd', name='r')
    for unknown in UNKNOWN:
        client.call(KV + 'Put', field(1, b'a') + unknown)
        client.call(LEASE + 'LeaseGrant', field(1, 1000) + unknown)
        client.call(AUTH + 'RoleGrantPermission', field(1, b'r') + field(2, field(2, b'a') + unknown))
    client.call(CLUSTER + 'MemberUpdate', ID=cairn.json('get', 'a')['header']['member_id'], peerURLs=[cairn.peer_url] * 1100)
    for first in range(1, 1100, 50):  # alarms of an unknown type, which reject nothing
        for call in [client.start(MAINTENANCE + 'Alarm', action='ACTIVATE', memberID=i, alarm=9) for i in range(first, first + 50)]:
            call.result()
    client.call(MAINTENANCE + 'Alarm', action='ACTIVATE', memberID=1, alarm='NOSPACE')
    with pytest.raises(Status):
        client.put(b'a', b'')
    expected = etcd.json('get', 'a')['kvs']
    assert cairn.json('get', 'a')['kvs'] == expected
    cairn.stop()
    cairn.start().wait_listening()
    assert cairn.json('get', 'a', '--consistency=s')['kvs'] == expected
