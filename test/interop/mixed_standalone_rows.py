# SPDX-License-Identifier: Apache-2.0
"""Rows of peer-protocol 7 that need their own cluster, and the migration tests (numbered 21)."""
import json
import os
import shutil
import subprocess
import time

import reference
from cairn_test import HANG_S, Skip, until
from grpc_client import login
from mixed import MixedCluster, MixedMember, ports, under_load
from mixed_shared_rows import catch_up_by_snapshot, operations, report

NEXT = {'3.5': '3.6', '3.6': '3.7'}


def versions(c, field='etcdcluster'):
    return {m.name: json.loads(m.page('/version'))[field] for m in c.running()}


def wait_cluster(c, version):
    until(f'cluster {version}.0', lambda: set(versions(c).values()) == {version + '.0'})


def assert_start_fails(m, text):
    m.start()
    assert m.wait_exit() == 1, m.new_log()[-2000:]
    assert text in m.new_log(), m.new_log()[-2000:]


def row_11_old_joiner(t, version):
    """An etcd that is one version older cannot join a Cairn cluster, but one of the same version can."""
    c = MixedCluster(t, version, 'ccc', how='dir').up()
    m = c.add('older', False)
    m.binary = str(reference.programs(t.build, {'3.6': '3.5', '3.7': '3.6'}[version])['etcd'])
    assert_start_fails(m, 'incompatible with current running cluster')
    shutil.rmtree(m.data_dir, ignore_errors=True)
    m.set_implementation(False)
    c.members.append(m)
    m.start()
    c.wait()
    c.finish()


def upgraded_cluster(t, version):
    """Returns a cluster upgraded by one version: etcd by replacing its binary, Cairn by `upgrade finish`."""
    c = MixedCluster(t, version, 'ecc', how='dir').up()
    later = NEXT[version]
    err = c.ctl('upgrade', 'finish', ok=False)[1]
    assert f'runs etcd {version}, which keeps the cluster version at {version}' in err, err
    c.programs = reference.programs(t.build, later)
    c.version = later
    c.members[0].stop()
    c.members[0].set_implementation(False)
    c.members[0].start()
    c.wait()
    assert set(versions(c).values()) == {version + '.0'}, versions(c)
    c.ctl('upgrade', 'finish', '--to', later)
    wait_cluster(c, later)
    return c


def row_12_versions(t, version):
    """The cluster version rises after an upgrade; a downgrade with a Cairn leader can be canceled or completed."""
    c = upgraded_cluster(t, version) if version in NEXT else MixedCluster(t, version, 'ecc', how='new').up()
    assert all(v.startswith(c.version) for v in versions(c, 'etcdserver').values()), versions(c)
    older = {'3.6': '3.5', '3.7': '3.6'}[c.version]
    c.lead('cairn')
    for via in c.of('etcd')[0], c.of('cairn')[0]:
        c.ctl('downgrade', 'enable', older, members=[via])
        wait_cluster(c, older)
        assert all(v.startswith(c.version) for v in versions(c, 'etcdserver').values()), versions(c, 'etcdserver')
        c.ctl('downgrade', 'cancel', members=[via])
        wait_cluster(c, c.version)
    # Complete a downgrade: restart each member, and give the etcd member the older binary.
    c.ctl('downgrade', 'enable', older)
    wait_cluster(c, older)
    c.programs, c.version = reference.programs(t.build, older), older
    for m in c.members:
        assert is_downgrading(c)
        m.stop()
        m.set_implementation(m.is_cairn)
        m.start()
        c.wait()
        assert versions(c, 'etcdserver')[m.name].startswith(older), versions(c, 'etcdserver')
    until('end of the downgrade', lambda: not is_downgrading(c))
    operations(c, c.members[0])
    c.finish()


def is_downgrading(c):
    """Queries the peer endpoint that joining members use."""
    return 'true' in {m.page('/downgrade/enabled', is_peer=True) for m in c.running()}


def restart_with_binary(c, m, binary, version):
    """Restarts the member with another binary on the same directory and checks the version that it reports."""
    m.stop()
    m.binary = str(binary)
    m.start()
    c.wait()
    assert versions(c, 'etcdserver')[m.name].startswith(version), versions(c, 'etcdserver')


def row_12_invoked_as_etcd(t, version):
    """Cairn invoked as etcd upgrades after the last member is replaced; downgrades cancel at any step or finish."""
    later = NEXT[version]
    c = MixedCluster(t, version, 'eee').up()
    ours, theirs = t.bin('etcd'), c.programs['etcd']
    for m in c.members:
        assert set(versions(c).values()) == {version + '.0'}, versions(c)
        restart_with_binary(c, m, ours, (later, '3.7'))
    wait_cluster(c, '3.7')
    if later != '3.7':
        return c.finish()
    for downgraded_count in 0, 1, 2, 3:
        c.ctl('downgrade', 'enable', version)
        wait_cluster(c, version)
        until('storage', lambda: set(versions(c, 'storage').values()) == {version + '.0'})
        assert all(v.startswith(later) for v in versions(c, 'etcdserver').values()), versions(c, 'etcdserver')
        for m in c.members[:downgraded_count]:
            restart_with_binary(c, m, theirs, version)
        if downgraded_count == 2:  # upgrading members again does not end the downgrade
            for m in c.members[:downgraded_count]:
                restart_with_binary(c, m, ours, (later, '3.7'))
            assert is_downgrading(c) and set(versions(c).values()) == {version + '.0'}, versions(c)
        if downgraded_count < 3:
            c.ctl('downgrade', 'cancel')
        until('end of the downgrade', lambda: not is_downgrading(c))
        if downgraded_count in (1, 3):
            assert set(versions(c).values()) == {version + '.0'}, versions(c)
            for m in c.members[:downgraded_count]:
                restart_with_binary(c, m, ours, (later, '3.7'))
        wait_cluster(c, later)
    operations(c, c.members[0])
    c.finish()


def row_13_auth(t, version):
    """Users, roles, tokens from each endpoint and permission errors work on all members."""
    c = MixedCluster(t, version, 'ece', how='dir', args=['--bcrypt-cost', '4']).up()
    root, alice = ('--user', 'root:rpw'), ('--user', 'alice:apw')
    for kind in 'cairn', 'etcd':
        lead = c.lead(kind)
        for args in (('user', 'add', 'root:rpw'), ('user', 'grant-role', 'root', 'root'), ('user', 'add', 'alice:apw'),
                     ('role', 'add', 'r'), ('role', 'grant-permission', 'r', 'readwrite', 'a', 'b'),
                     ('role', 'grant-permission', 'r', 'read', 'x', '--from-key'), ('user', 'grant-role', 'alice', 'r'),
                     ('put', 'a', kind), ('put', 'c', kind), ('auth', 'enable')):
            c.ctl(*args, members=[lead])
        for m in c.members:
            assert c.ctl(*alice, 'get', 'a', '--print-value-only', members=[m])[0] == kind + '\n'
            c.ctl(*alice, 'put', 'a', kind, members=[m])
            c.assert_rejected(m, 'etcdserver: permission denied', *alice, 'get', 'c')
            c.assert_rejected(m, 'etcdserver: permission denied', *alice, 'put', 'x', 'v')
            c.assert_rejected(m, 'etcdserver: permission denied', *alice, 'user', 'list')
            c.assert_rejected(m, 'etcdserver: user name is empty', 'get', 'a')
            c.assert_rejected(m, 'invalid user ID or password', '--user', 'alice:no', 'get', 'a')
            c.ctl(*root, 'user', 'passwd', 'alice', '--interactive=false', members=[m], input='apw')
        check_tokens_on_all_members(c)
        c.ctl(*root, 'role', 'revoke-permission', 'r', 'a', 'b', members=[lead])
        for m in c.members:
            c.assert_rejected(m, 'etcdserver: permission denied', *alice, 'get', 'a')
        c.ctl(*root, 'auth', 'disable', members=[lead])
        for args in (('user', 'delete', 'alice'), ('user', 'delete', 'root'), ('role', 'delete', 'r')):
            c.ctl(*args, members=[lead])
    c.finish()


def check_tokens_on_all_members(c):
    """A token from any member is valid on all members. A password change invalidates it on all of them."""
    tokens = [login(m.client_port, 'alice', 'apw') for m in c.members]
    for token in tokens:
        for m in c.members:
            assert c.ctl('--auth-jwt-token', token, 'get', 'a', members=[m])[0] != '', (m.kind, token)
    c.ctl('--user', 'root:rpw', 'user', 'passwd', 'alice', '--interactive=false', members=[c.members[0]], input='apw')
    for m in c.members:
        c.assert_rejected(m, 'etcdserver: invalid auth token', '--auth-jwt-token', tokens[0], 'get', 'a')


def sign(c, name, cn='member', san='IP:127.0.0.1', usage='serverAuth,clientAuth'):
    d = str(c.certs)
    (c.certs / 'x.ext').write_text(f'basicConstraints=CA:FALSE\nextendedKeyUsage={usage}\n'
                                   + (f'subjectAltName={san}\n' if san else ''))
    for cmd in (['ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out', f'{d}/{name}.key'],
                ['req', '-new', '-key', f'{d}/{name}.key', '-subj', f'/CN={cn}', '-out', f'{d}/x.csr'],
                ['x509', '-req', '-in', f'{d}/x.csr', '-CA', f'{d}/ca.crt', '-CAkey', f'{d}/ca.key',
                 '-CAcreateserial', '-days', '30', '-extfile', f'{d}/x.ext', '-out', f'{d}/{name}.crt']):
        subprocess.run(['openssl', *cmd], check=True, capture_output=True, timeout=HANG_S)


def with_peer_cert(m, name, *more):
    """Restarts the member with the given peer certificate."""
    d = str(m.cluster.certs)
    m.args = ['--peer-cert-file', f'{d}/{name}.crt', '--peer-key-file', f'{d}/{name}.key', *more]
    m.stop()
    m.start()


def is_healthy(c, m):
    return c.ctl('--command-timeout=2s', 'get', 'x', members=[m], ok=False)[2] == 0


def row_15_tls(t, version):
    """Peer TLS: allowed and rejected common names, a wrong IP address, certificate rotation, no ALPN."""
    c = MixedCluster(t, version, 'ece', is_tls=True, how='dir').up()
    ours, etcds = c.of('cairn')[0], c.of('etcd')
    for m in c.members:
        m.args = ['--peer-cert-allowed-cn', 'member']
        m.stop()
        m.start()
        c.wait()
    sign(c, 'stranger', cn='stranger')
    sign(c, 'elsewhere', san='IP:10.9.9.9')
    for bad in 'stranger', 'elsewhere':
        for m in ours, etcds[0]:
            rest = [x for x in c.members if x is not m]
            with_peer_cert(m, bad, '--peer-cert-allowed-cn', 'member')
            c.wait(rest)
            time.sleep(1)
            assert not is_healthy(c, m), (bad, m.kind)
            m.args = ['--peer-cert-allowed-cn', 'member']
            m.stop()
            m.start()
            c.wait()
    # Rotate the certificate while the cluster runs. New connections use the new files.
    sign(c, 'server', san='IP:127.0.0.1,IP:::1,DNS:localhost')
    for m in c.members:
        m.kill()
        m.start()
        c.wait()
    out = subprocess.run(['openssl', 's_client', '-connect', f'127.0.0.1:{ours.peer_port}', '-cert',
                          f'{c.certs}/client.crt', '-key', f'{c.certs}/client.key', '-CAfile',
                          f'{c.certs}/ca.crt'], input='', capture_output=True, text=True, timeout=HANG_S).stdout
    assert 'No ALPN negotiated' in out, out
    c.finish()


def corrupt_check(c, m):
    if c.version == '3.5' and not m.is_cairn:
        return ['--experimental-initial-corrupt-check=true', '--experimental-corrupt-check-time=1s']
    return ['--feature-gates=InitialCorruptCheck=true', '--corrupt-check-time=1s']


def flip_bits(file, text):
    data = bytearray(file.read_bytes())
    at = data.find(text)
    assert at >= 0, text
    while at >= 0:  # corrupt every page that still contains the text
        data[at] ^= 1
        at = data.find(text)
    file.write_bytes(data)


def corruption(t, version, victim):
    c = MixedCluster(t, version, 'ece', how='dir').up()
    for m in c.members:
        m.args = corrupt_check(c, m)
        m.stop()
        m.start()
        c.wait()
    operations(c, c.members[0])
    c.put(c.members[0], '/flip', 'a-value-to-be-flipped')
    lead = c.lead('cairn' if victim == 'etcd' else 'etcd')
    time.sleep(2.5)  # let one or two checks run; they must find nothing
    assert c.ctl('alarm', 'list')[0] == ''
    c.assert_consistent()
    corrupted = [m for m in c.of(victim) if m is not lead][0]
    number = c.id(corrupted)
    corrupted.stop()
    if corrupted.is_cairn:  # defragmenting with etcdutl removes the page checksums, which would detect the flipped bit first
        t.run([str(reference.programs(t.build, version)['etcdutl']), 'defrag', '--data-dir', str(corrupted.data_dir)])
    flip_bits(corrupted.data_dir / 'member/snap/db', b'a-value-to-be-flipped')
    corrupted.start()
    # Without a snapshot, etcd 3.5 does not know its peers yet at startup and skips the check.
    if version != '3.5' or corrupted.is_cairn:
        assert corrupted.wait_exit() == 1, corrupted.new_log()[-2000:]
        assert 'found data inconsistency with peers' in corrupted.new_log(), corrupted.new_log()[-2000:]
        corrupted.args = []
        corrupted.start()
    alarm = until('alarm', lambda: c.ctl('alarm', 'list', members=[lead], ok=False)[0])
    # etcd 3.5 reports member ID 0.
    assert alarm in [f'memberID:{x} alarm:CORRUPT\n' for x in [number, *([0] if version == '3.5' else [])]], alarm
    for m in corrupted, lead:
        until('refusal', lambda m=m: 'corrupt cluster' in c.ctl('put', 'a', 'b', members=[m], ok=False)[1])


def row_17_corruption_of_cairn(t, version):
    """Initial and periodic corruption checks pass on healthy data and detect a flipped bit in a Cairn member."""
    corruption(t, version, 'cairn')


def row_17_corruption_of_etcd(t, version):
    """A flipped bit in an etcd member is detected, with a Cairn leader."""
    corruption(t, version, 'etcd')


def force_new_cluster(t, version, first):
    c = MixedCluster(t, version, 'ece', how='dir').up()
    c.put(c.members[0], '/before', first)
    c.assert_consistent()
    m = c.of(first)[0]
    m.stop()  # stop cleanly: --force-new-cluster drops entries that are not known to be committed
    for x in c.members:
        if x is not m:
            x.kill()
    c.members = [m]
    m.args = ['--force-new-cluster']
    m.start()
    c.wait()
    m.args = []
    m.stop()
    m.start()
    c.wait()
    assert c.get(m, '/before') == first and len(c.listed(m)) == 1
    c.join(MixedMember(c, 'again', first == 'etcd'))
    operations(c, c.members[1])
    c.finish()


def row_18_force_new_cluster_etcd(t, version):
    """--force-new-cluster works on an etcd member of a mixed cluster, and Cairn can join afterwards."""
    force_new_cluster(t, version, 'etcd')


def row_18_force_new_cluster_cairn(t, version):
    """--force-new-cluster works on a Cairn member of a mixed cluster, and etcd can join afterwards."""
    force_new_cluster(t, version, 'cairn')


class Namespaces:
    """One network namespace per member, connected by a bridge."""

    def __init__(self, t, count):
        number = next(ports)
        self.tag = f'mx{number}'
        self.bridge, self.names = f'{self.tag}b', [f'{self.tag}n{i}' for i in range(count)]
        if os.getuid() != 0 or shutil.which('ip') is None:
            raise Skip('network namespaces need root and ip')
        self.net = f'10.{200 + number // 250 % 50}.{number % 250}'
        try:
            self.ip('link', 'add', self.bridge, 'type', 'bridge')
            self.ip('addr', 'add', f'{self.net}.254/24', 'dev', self.bridge)
            self.ip('link', 'set', self.bridge, 'up')
            for i, n in enumerate(self.names):
                self.ip('netns', 'add', n)
                self.ip('link', 'add', f'{n}v', 'type', 'veth', 'peer', 'name', 'e0', 'netns', n)
                self.ip('link', 'set', f'{n}v', 'master', self.bridge, 'up')
                self.ip('-n', n, 'addr', 'add', f'{self.address(i)}/24', 'dev', 'e0')
                self.ip('-n', n, 'link', 'set', 'e0', 'up')
                self.ip('-n', n, 'link', 'set', 'lo', 'up')
        except subprocess.CalledProcessError as e:
            self.close()
            raise Skip(f'no network namespaces: {e.stderr.strip()}') from e

    def ip(self, *args, check=True):
        subprocess.run(['ip', *args], check=check, capture_output=True, text=True, timeout=HANG_S)

    def address(self, i):
        return f'{self.net}.{i + 1}'

    def drop(self, a, b, is_dropped):
        """Starts or stops dropping all packets from member `a` to member `b`."""
        self.ip('-n', self.names[a], 'route', 'add' if is_dropped else 'del', 'blackhole',
                f'{self.address(b)}/32')

    def close(self):
        for n in self.names:
            self.ip('netns', 'del', n, check=False)
        self.ip('link', 'del', self.bridge, check=False)


def row_19_one_way_partition(t, version):
    """A temporary one-way partition causes no election storm, and the cluster recovers without a restart."""
    c = MixedCluster(t, version, 'ece', how='dir')
    n = Namespaces(t, 3)
    try:
        for i, m in enumerate(c.members):
            m.client_host = m.peer_host = n.address(i)
            m.prefix = ['ip', 'netns', 'exec', n.names[i]]
        c.up()
        for a, b, kind in ((0, 1, 'etcd'), (1, 0, 'cairn'), (1, 2, 'etcd')):
            c.lead(kind)
            before = next(iter(c.status().values()))['raftTerm']
            with under_load(c.storm(clients=4), report):
                n.drop(a, b, True)
                time.sleep(6)
                n.drop(a, b, False)
                c.wait()
            c.assert_consistent()
            term = next(iter(c.status().values()))['raftTerm']
            report(f'{term - before} new terms, {c.members[a].kind} to {c.members[b].kind}, led by {kind}')
            assert term - before <= 2, (before, term)
        c.finish()
    finally:
        for p in t.processes:
            if p.poll() is None:
                p.kill()
                p.wait(HANG_S)
        n.close()


def row_20_upgraded_cluster_accepts_etcd(t, version):
    """etcd 3.7 joins without a panic after an etcd 3.5 cluster was migrated to Cairn and upgraded to 3.6."""
    c = MixedCluster(t, version, 'ccc', how='dir').up()
    c.ctl('upgrade', 'finish', '--to', '3.6')
    wait_cluster(c, '3.6')
    c.programs, c.version = reference.programs(t.build, '3.7'), '3.7'
    m = MixedMember(c, 'newest', False)
    c.join(m)
    operations(c, m)
    m.kill()
    m.start()
    c.wait()
    c.finish()


def replace(c, m, is_cairn):
    """Removes `m` and adds a new member in its place."""
    new = MixedMember(c, f'{"c" if is_cairn else "e"}-{m.name}', is_cairn)
    # Reuse the client port, because the writers have a fixed endpoint list.
    new.client_port = m.client_port
    c.leave(m)
    if m.is_running():
        m.wait_exit()
    c.join(new)


def row_21_migration_same_directories(t, version):
    """Rolling in-place migration from etcd to Cairn and back loses no write under load."""
    c = MixedCluster(t, version, 'eee', how='dir').up()
    with under_load(c.storm(), report):
        for _ in range(2):
            for m in list(c.members):
                c.switch_binary(m)
    c.finish()


def row_21_migration_remove_and_add(t, version):
    """Migration by removing and adding members, over TLS, loses no write under load."""
    c = MixedCluster(t, version, 'eee', is_tls=True, how='dir').up()
    with under_load(c.storm(), report):
        for is_cairn in True, False:
            for m in list(c.members):
                replace(c, m, is_cairn)
    c.finish()


def row_21_snapshots_after_migration(t, version):
    """After a migration, etcd catches up by snapshot from Cairn, and Cairn from etcd."""
    c = MixedCluster(t, version, 'ecc', how='dir', snapshots=True).up()
    c.lead('cairn')
    catch_up_by_snapshot(c, c.of('etcd')[0])
    c.switch_binary(c.members[1])
    c.lead('etcd')
    catch_up_by_snapshot(c, c.of('cairn')[0])
    c.finish()


ROWS = [row_11_old_joiner, row_12_versions, row_12_invoked_as_etcd, row_13_auth, row_15_tls, row_17_corruption_of_cairn,
        row_17_corruption_of_etcd, row_18_force_new_cluster_etcd, row_18_force_new_cluster_cairn,
        row_19_one_way_partition, row_20_upgraded_cluster_accepts_etcd, row_21_migration_same_directories,
        row_21_migration_remove_and_add, row_21_snapshots_after_migration]
VERSIONS = {row_11_old_joiner: ['3.6', '3.7'], row_20_upgraded_cluster_accepts_etcd: ['3.5'],
            row_12_invoked_as_etcd: ['3.5', '3.6']}
