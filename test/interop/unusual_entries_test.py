"""An etcd member proposes entries that Cairn would not propose. Cairn must apply them as etcd does, and restart."""
import pytest

from cluster import Cluster
from grpc_client import Client, Status
from h2client import field

# etcd copies unknown fields into the entry. The tags are those of the fields 14 and 15.
UNKNOWN = [b'\x7b' * 5000 + b'\x7c' * 5000,  # nested groups
           b'\x7b\x80\x80\x80\x80\x10\x01\x7c']  # field 2^29 in a group


@pytest.mark.parametrize('version', ['3.6', pytest.param('3.7', marks=pytest.mark.ci)])
def test_entries_from_etcd(t, version):
    c = Cluster(t, size=2, binary=[t.reference(version)['etcd'], t.bin('etcd')]).start()
    etcd, cairn = c.members
    client = Client(etcd.client_port)

    def call(method, body):
        return client.call('/etcdserverpb.' + method, body)

    call('Auth/RoleAdd', field(1, b'r'))
    for unknown in UNKNOWN:
        call('KV/Put', field(1, b'a') + unknown)
        call('Lease/LeaseGrant', field(1, 1000) + unknown)
        call('Auth/RoleGrantPermission', field(1, b'r') + field(2, field(2, b'a') + unknown))
    urls = [cairn.peer_url.encode()] * 1100
    call('Cluster/MemberUpdate', field(1, cairn.json('get', 'a')['header']['member_id']) + b''.join(field(2, u) for u in urls))
    for first in range(1, 1100, 50):  # alarms of an unknown type, which reject nothing
        for number in [client.open('/etcdserverpb.Maintenance/Alarm', field(1, 1) + field(2, i) + field(3, 9))
                       for i in range(first, first + 50)]:
            client.finish(number)
    call('Maintenance/Alarm', field(1, 1) + field(2, 1) + field(3, 1))
    with pytest.raises(Status):
        call('KV/Put', field(1, b'a'))
    expected = etcd.json('get', 'a')['kvs']
    assert cairn.json('get', 'a')['kvs'] == expected
    cairn.stop()
    cairn.start().wait_listening()
    assert cairn.json('get', 'a', '--consistency=s')['kvs'] == expected
