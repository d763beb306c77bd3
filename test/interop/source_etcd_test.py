"""`cairnctl get --source` prints what etcdctl prints after etcd has restored the same snapshot."""
import random
import re

import pytest

from api import KV, op_delete, op_put, txn
from grpc_client import Client

QUERIES = 100
KEYS = [f'/{a}/{b}' for a in 'abc' for b in range(12)]
# A file is no member, so it has neither IDs nor a term.
MEMBER_FIELDS = re.compile(r'"(cluster_id|member_id)":\d+,|,"raft_term":\d+|"(ClusterID|MemberID|RaftTerm)" : \w+\n')


def fill(server, rng):
    client = Client(server.client_port)
    client.grant(100_000, 7)
    for _ in range(200):
        client.call(KV + 'Txn', txn(success=[
            op_delete(key.encode()) if rng.random() < 0.2 else op_put(key.encode(), rng.randbytes(4).hex().encode(), lease=rng.choice([0, 7]))
            for key in rng.sample(KEYS, rng.randint(1, 3))]))
    server.ctl('compaction', '40')


def query(rng):
    args = rng.choice([[rng.choice(KEYS)], ['/', '--prefix'], ['/b', '--prefix'], [rng.choice(KEYS), '--from-key'], sorted(rng.sample(KEYS, 2))])
    # Go's sort orders equal items arbitrarily, unless there are at most 12.
    targets = ['CREATE', 'MODIFY', 'VERSION'] if args[0] == '/b' else ['KEY', 'VALUE']
    options = [f'--rev={rng.randint(20, 220)}', f'--limit={rng.randint(1, 20)}', '--keys-only', '--hex', '--consistency=s',
               f'--sort-by={rng.choice(targets)}', f'--order={rng.choice(["ASCEND", "DESCEND"])}',
               f'--{rng.choice(["min", "max"])}-{rng.choice(["mod", "create"])}-rev={rng.randint(100, 200)}']
    output = rng.choice([[], ['-w', 'json'], ['-w', 'fields'], ['-w', 'fields', '--count-only'], ['--print-value-only']])
    return ['get', *args, *(option for option in options if rng.random() < 0.3), *output]


@pytest.mark.parametrize('version', ['debian', '3.5', '3.6', pytest.param('3.7', marks=pytest.mark.ci)])
def test_get_equals_etcdctl_after_a_restore(t, version):
    programs = {'etcd': t.debian_program('etcd'), 'etcdutl': t.debian_program('etcdctl')} if version == 'debian' else t.reference(version)
    etcdctl, rng = t.reference('3.7')['etcdctl'], random.Random(version)
    s = t.server(binary=str(programs['etcd'])).start()
    fill(s, rng)
    t.run([etcdctl, '--endpoints', s.endpoint, 'snapshot', 'save', 's.db'])
    s.stop()
    s = t.server(name='restored', binary=str(programs['etcd']))
    peer = f'http://127.0.0.1:{s.peer_port}'
    t.run([programs['etcdutl'], 'snapshot', 'restore', 's.db', '--name=restored', f'--data-dir={s.data_dir}',
           f'--initial-cluster=restored={peer}', f'--initial-advertise-peer-urls={peer}'])
    s.start()

    def result(*command):
        out, err, rc = t.run(command, ok=False)
        return MEMBER_FIELDS.sub('', out), re.findall('^Error: .*', err, re.M), rc
    for args in (query(rng) for _ in range(QUERIES)):
        assert result(t.bin('cairnctl'), *args, '--source=s.db') == result(etcdctl, '--endpoints', s.endpoint, *args), args
