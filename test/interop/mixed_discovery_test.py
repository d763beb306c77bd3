# SPDX-License-Identifier: Apache-2.0
"""Compares v3 discovery with etcd 3.7.

Two etcd and two Cairn members bootstrap one cluster through a discovery service that runs on either server, with TLS
and authentication. Members' log messages and exit codes are also compared.
"""
import time

import reference
from cairn_test import HANG_S, free_port
from cluster import Cluster
from discovery_v3 import FAILED, REGISTRY, discovery_log, member, rows, start_together


def programs(t):
    """Cairn runs under the name etcd, because only then are its messages etcd's."""
    return {'etcd': str(reference.programs(t.build, '3.7')['etcd']), 'cairn': str(t.bin('etcd'))}


def discovery_cluster(t, binary, tokens):
    """Starts a discovery service with TLS and the user "finder". Returns (cluster, flags for new members)."""
    c = Cluster(t, 1, is_tls=True, binary=binary)
    c.members[0].data_dir = t.dir / 'service.etcd'
    c.start()
    for token, size in tokens.items():
        c.ctl('put', f'{REGISTRY}/{token}/_config/size', str(size))
    for command in ('user add root:pw', 'role add root', 'user grant-role root root', 'user add finder:secret',
                    'role add finder', f'role grant-permission finder readwrite {REGISTRY}/ --prefix',
                    'user grant-role finder finder', 'auth enable'):
        c.ctl(*command.split(), ok='role add root' != command)  # in Cairn the root role already exists
    return c, ['--discovery-user', 'finder', '--discovery-password', 'secret', '--discovery-dial-timeout', '30s',
               '--discovery-request-timeout', '30s', '--discovery-cacert', f'{c.certs}/ca.crt',
               '--discovery-cert', f'{c.certs}/client.crt', '--discovery-key', f'{c.certs}/client.key']


def check_mixed_bootstrap(t, kind):
    binaries = programs(t)
    c, flags = discovery_cluster(t, binaries[kind], {'tk': 4})
    kinds = ['etcd', 'cairn', 'etcd', 'cairn']
    servers = [member(t, f'n{i}', 'tk', c.members[0].url, *flags, binary=binaries[k]) for i, k in enumerate(kinds)]
    start_together(servers)
    found = {rows(s, 'discovery joined cluster successfully')[0]['cluster'] for s in servers}
    assert len(found) == 1, found
    for i, s in enumerate(servers):
        s.ctl('put', f'k{i}', s.name)
    want = servers[0].json('member', 'list')['members']
    assert len(want) == 4, want
    revision = servers[0].json('get', 'x')['header']['revision']
    hashes = set()
    for s in servers:
        assert s.json('get', 'k', '--prefix')['count'] == 4
        assert s.json('member', 'list')['members'] == want
        hashes.add(s.json('endpoint', 'hashkv', f'--rev={revision}')[0]['HashKV']['hash'])
    assert len(hashes) == 1, hashes


def test_mixed_cluster_bootstraps_through_etcd(t):
    check_mixed_bootstrap(t, 'etcd')


def test_mixed_cluster_bootstraps_through_cairn(t):
    check_mixed_bootstrap(t, 'cairn')


def assert_same_logs(t, scenario):
    """Calls scenario(kind, binary) for Cairn and for etcd, and checks that the returned log lines are equal."""
    ours, theirs = (scenario(kind, binary) for kind, binary in sorted(programs(t).items()))
    assert ours == theirs, '\n'.join(['ours:', *sorted(set(ours) - set(theirs)),
                                      'theirs:', *sorted(set(theirs) - set(ours))])
    return ours


def test_token_logs_match_etcd(t):
    """Each binary gets its own discovery service, because both use the same token names."""
    def scenario(kind, binary):
        part = t.part(kind)
        d = part.server(name='service', binary=programs(t)['etcd']).start()
        d.ctl('put', f'{REGISTRY}/letters/_config/size', 'x')
        d.ctl('put', f'{REGISTRY}/blank/_config/size', ' 1')
        d.ctl('put', f'{REGISTRY}/plus/_config/size', '+1')
        d.ctl('put', f'{REGISTRY}/full/_config/size', '1')
        d.ctl('put', f'{REGISTRY}/full/members/1', 'a=http://b:1')
        d.ctl('put', f'{REGISTRY}/bad/_config/size', '3')
        d.ctl('put', f'{REGISTRY}/bad/members/1', 'a=bogus://b')
        d.ctl('put', f'{REGISTRY}/bad/members/2', ' c=http://d:1 ')
        d.ctl('put', f'{REGISTRY}/bad/members/3', 'nonsense')
        d.ctl('put', f'{REGISTRY}/double/_config/size', '2')
        logged = []
        for token, *args in [['none'], ['letters'], ['blank'], ['full'], ['bad'],
                             ['none', '--initial-cluster-state', 'existing'], ['none', '--discovery-endpoints', f'{d.url},,'],
                             ['none', '--discovery-cacert', 'nowhere'], ['none', '--discovery-key', 'k'],
                             ['none', '--discovery-user', 'x', '--discovery-password', 'y']]:
            s = member(part, f'{token}{len(logged)}', token, d.url, *args, binary=binary).start(wait=False)
            assert s.process.wait(HANG_S) == 1, s.log()
            logged += [f'-- {token}', *discovery_log(s, [s, d])]
        for token in ('plus', 'a//./b/../plus'):
            d.ctl('put', f'{REGISTRY}/a/plus/_config/size', '1')
            s = member(part, f'good{len(logged)}', token, d.url, binary=binary).start()
            logged += [f'-- {token}', *discovery_log(s, [s, d])]
            s.kill()
        return logged
    logged = '\n'.join(assert_same_logs(t, scenario))
    assert logged.count(FAILED[0]) == 8 and 'cluster is full' in logged and 'discovery joined' in logged, logged


def test_logs_while_waiting_for_peers_match_etcd(t):
    def scenario(kind, binary):
        part = t.part(kind)
        d = part.server(name='service', binary=programs(t)['cairn']).start()
        d.ctl('put', f'{REGISTRY}/tk/_config/size', '2')
        first = member(part, 'n1', 'tk', d.url, binary=binary).start(wait=False)
        end = time.monotonic() + HANG_S
        while not rows(first, 'waiting for peers from discovery service'):
            assert time.monotonic() < end, first.log()
            time.sleep(0.02)
        second = member(part, 'n2', 'tk', d.url, binary=binary).start()
        first.wait_ready()
        late = member(part, 'n3', 'tk', d.url, binary=binary).start(wait=False)
        assert late.process.wait(HANG_S) == 1
        waiting_member = member(part, 'n4', 'tk', f'http://127.0.0.1:{free_port()},{d.endpoint}', binary=binary)
        waiting_member.start(wait=False).process.wait(HANG_S)
        servers = [first, second, late, d]
        first.stop()
        first.start()
        return [x for s in servers[:3] for x in (f'-- {s.name}', *discovery_log(s, servers))]
    logged = '\n'.join(assert_same_logs(t, scenario))
    assert 'discovery token is ignored' in logged and 'found all needed peers' in logged, logged
