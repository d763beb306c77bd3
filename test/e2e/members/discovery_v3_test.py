# SPDX-License-Identifier: Apache-2.0
"""Tests --discovery-token and --discovery-endpoints, which bootstrap a new cluster through another cluster. Expected
messages are those of etcd 3.7.1; test/interop/mixed_discovery_test.py compares them with the real program.
"""

from cairn_test import free_port, until
from cluster import Cluster
from discovery_v3 import FAILED, REGISTRY, fails, member, rows, start_together


def service(t, **sizes):
    """Starts a discovery service with the given token=cluster size pairs."""
    s = t.server(name='service').start()
    for token, size in sizes.items():
        s.ctl('put', f'{REGISTRY}/{token}/_config/size', str(size))
    return s


def members_of(s):
    return {m['name']: m['peerURLs'] for m in s.json('member', 'list')['members']}


def test_three_find_each_other_over_tls_with_a_user(t):
    c = Cluster(t, 1, is_tls=True).start()
    c.ctl('put', f'{REGISTRY}/tk/_config/size', '3')
    for command in ('user add root:pw', 'user grant-role root root', 'user add finder:secret', 'role add finder',
                    f'role grant-permission finder readwrite {REGISTRY}/tk/ --prefix', 'user grant-role finder finder',
                    'auth enable'):
        c.ctl(*command.split())
    flags = ['--discovery-user', 'finder', '--discovery-password', 'secret', '--discovery-dial-timeout', '30s',
             '--discovery-cacert', f'{c.certs}/ca.crt', '--discovery-cert', f'{c.certs}/client.crt',
             '--discovery-key', f'{c.certs}/client.key']
    servers = [member(t, f'n{i}', 'tk', c.members[0].url, *flags) for i in (1, 2, 3)]
    start_together(servers)
    for s in servers:
        assert members_of(s) == {o.name: [f'http://127.0.0.1:{o.peer_port}'] for o in servers}
    ids = {s.json('get', 'x')['header']['cluster_id'] for s in servers}
    assert len(ids) == 1, ids
    found = {rows(s, 'discovery joined cluster successfully')[0]['cluster'] for s in servers}
    assert len(found) == 1, found


def test_a_late_member_is_rejected(t):
    d = service(t, tk=2)
    servers = [member(t, f'm{i}', 'tk', d.url) for i in (1, 2)]
    servers[0].start(wait=False)
    servers[0].wait_for_log('waiting for peers from discovery service')
    servers[1].start()
    servers[0].wait_ready()
    third = member(t, 'm3', 'tk', d.url)
    assert fails(third) == 'failed to join discovery cluster (discovery: cluster is full)'
    assert [r['msg'] for r in rows(third)][-2:] == FAILED
    assert not (third.data_dir / 'member').exists()
    # After a restart, the member does not contact the discovery service.
    d.stop()
    assert servers[0].stop() == -15
    servers[0].start()
    assert rows(servers[0], 'discovery token is ignored since cluster already initialized; valid logs are found') == [
        {'level': 'warn', 'wal-dir': f'{servers[0].data_dir}/member/wal',
         'msg': 'discovery token is ignored since cluster already initialized; valid logs are found'}]
    assert rows(servers[0], 'starting an etcd server')[-1]['initial-cluster-token'] == ''


def test_concurrent_registrations_exceed_the_size(t):
    """The members that register first form the cluster. The others exit, whether they started before or after it
    became full.
    """
    d = service(t, tk=2)
    servers = [member(t, f'm{i}', 'tk', d.url) for i in range(5)]
    for s in servers:
        s.start(wait=False)
    until('all but two members exit', lambda: sum(s.is_running() for s in servers) <= 2)
    joined = [s for s in servers if s.process.poll() is None]
    for s in joined:
        s.wait_ready()
        assert sorted(members_of(s)) == sorted(o.name for o in joined)
    assert {fails(s) for s in servers if s not in joined} == {
        'failed to join discovery cluster (discovery: cluster is full)'}


def test_tokens_that_cannot_be_used(t):
    d = service(t, letters='x', zero=0, url=1, shared=2)
    d.ctl('put', f'{REGISTRY}/url/members/1', 'a=bogus://b')
    for token, message in [('none', 'discovery: size key not found'), ('letters', 'discovery: size key is bad'),
                           ('zero', 'discovery: size key is bad'), ('url', 'discovery: cluster is full')]:
        assert fails(member(t, token, token, d.url)) == f'failed to join discovery cluster ({message})'
    d.ctl('put', f'{REGISTRY}/shared/members/1', 'a=bogus://b')
    s = member(t, 'shared', 'shared', d.url)
    assert fails(s) == 'failed to join discovery cluster (discovery: invalid peer URL)'
    peer = f'http://127.0.0.1:{s.peer_port}'
    assert rows(s, 'discovery failed to join cluster')[0]['cluster'] == f'a=bogus://b,shared={peer}'
    for args, message in [(['--initial-cluster-state', 'existing'],
                           'discovery URL should not be set when joining existing initial cluster'),
                          (['--discovery-key', 'k'], 'failed to join discovery cluster '
                           '(KeyFile and CertFile must both be present[key: k, cert: ])'),
                          (['--discovery-cacert', 'nowhere'],
                           'failed to join discovery cluster (open nowhere: no such file or directory)'),
                          (['--discovery-endpoints', f'{d.url},'],
                           '--discovery-endpoints must not contain empty endpoints')]:
        assert fails(member(t, 'flags', 'none', d.url, *args)) == message


def test_two_members_of_one_name(t):
    """etcd merges them into one member and crashes at startup."""
    d = service(t, tk=2)
    a, b = member(t, 'same', 'tk', d.url), member(t, 'same', 'tk', d.url)
    b.data_dir = t.dir / 'other.etcd'
    a.start(wait=False), b.start(wait=False)
    assert {fails(s) for s in (a, b)} == {
        'discovery cluster has several members with the name "same"; give each its own --name, and all a new '
        'discovery token'}


def test_a_member_without_its_data_cannot_rejoin(t):
    """The member is still registered under the token. etcd lets it start from scratch, although it has already cast
    votes.
    """
    d = service(t, tk=3)
    servers = [member(t, f'm{i}', 'tk', d.url) for i in (1, 2, 3)]
    start_together(servers)
    servers[2].kill()
    servers[2].data_dir = t.dir / 'new.etcd'
    servers[2].start(wait=False)
    assert 'has already been bootstrapped' in fails(servers[2])


def test_retries_until_the_service_is_up(t):
    """An unreachable service is retried with exponential backoff (2 s, 4 s, ...)."""
    d = t.server(name='service')
    s = member(t, 'm1', 'tk', f'{d.url},http://127.0.0.1:{free_port()}', '--discovery-request-timeout', '500ms')
    s.start(wait=False)
    s.wait_for_log('retry connecting to discovery service')
    assert rows(s, 'failed to get cluster size from discovery service')[0]['error'] == 'context deadline exceeded'
    assert 'connection refused' in rows(s, 'retrying of unary invoker failed')[0]['error']
    d.start()
    d.ctl('put', f'{REGISTRY}/tk/_config/size', '1')
    s.wait_ready()
    pauses = [(r['reason'], r['backoff']) for r in rows(s, 'retry connecting to discovery service')]
    assert pauses == [('cluster status check', f'{2 ** (i + 1)}s') for i in range(len(pauses))], pauses


def test_recovers_from_a_compacted_watch(t):
    """Another member registers while the waiting one is disconnected, and a compaction removes the missed events."""
    d = service(t, tk=2)
    first = member(t, 'm1', 'tk', d.url)
    first.start(wait=False)
    first.wait_for_log('waiting for peers from discovery service')
    port = d.client_port
    d.stop()
    d.client_port = free_port()
    d.start()
    second = member(t, 'm2', 'tk', d.url)
    second.start(wait=False)
    second.wait_for_log('discovery joined cluster successfully')
    d.ctl('compact', str(d.json('put', 'a', 'b')['header']['revision']))
    d.stop()
    d.client_port = port
    d.start()
    first.wait_ready(), second.wait_ready()
    ended = rows(first, 'the watch on the discovery service ended')
    assert 'required revision has been compacted' in ended[0]['error'], ended


def test_from_a_file_and_from_the_environment(t):
    d = service(t, **{'by-file': 1, 'by-env': 1})
    s = t.server(name='file')
    file = t.dir / 'conf.yaml'
    file.write_text(f'name: file\ndata-dir: {s.data_dir}\nlisten-client-urls: {s.url}\nadvertise-client-urls: {s.url}\n'
                    f'listen-peer-urls: http://127.0.0.1:{s.peer_port}\n'
                    f'initial-advertise-peer-urls: http://127.0.0.1:{s.peer_port}\n'
                    f'discovery-config: {{token: by-file, client: {{endpoints: ["{d.url}"], request-timeout: 9000000000}}}}\n')
    s.command = lambda: [s.binary, '--config-file', str(file)]
    s.start()
    e = t.server(name='env')
    command = e.command()
    at = command.index('--initial-cluster')
    del command[at:at + 2]
    e.command = lambda: command
    e.env = {'ETCD_DISCOVERY_TOKEN': 'by-env', 'ETCD_DISCOVERY_ENDPOINTS': d.url}
    e.start()
    keys = d.ctl('get', REGISTRY, '--prefix', '--keys-only')[0].split()
    assert len([k for k in keys if '/members/' in k]) == 2, keys
