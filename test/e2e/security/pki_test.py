"""`cairnctl pki` and --pki-dir: issuing, renewal and CA rotation. `make pki-soak` runs the long form of the load test."""
import fcntl
import json
import shutil
import ssl
import time

import pytest

from accounts import populate
from cairn_test import free_port, until
from cluster import Member
from conditions import await_findings, doctor_entries, expect_cleared, expect_condition
from ctl_config import ctl, fails, write
from operations import BUILT_IN, Run, covers
from pki import PkiCluster, PkiMember, is_rejected, peer_pair, pki, soak, tls_context
from process_faults import clock_ahead

DAY_S = 86400


def contents(directory):
    return {str(p.relative_to(directory)): p.read_bytes() for p in directory.rglob('*') if p.is_file()}


def single(t, name='m1', **kw):
    c = PkiCluster(t, names=[name], **kw)
    return c, c.members[0]


def served(member, context=None, port=None, is_binary=False):
    connection = member.connect(context, port)
    try:
        return connection.sock.getpeercert(is_binary)
    finally:
        connection.close()


def assert_not_users(member, peer_context):
    """The client port's certificate cannot authenticate a client, and the peer port's has a reserved name."""
    pem = ssl.DER_cert_to_PEM_cert(served(member, is_binary=True))
    assert 'SSL client : No' in member.t.run(['openssl', 'x509', '-noout', '-purpose'], input=pem)[0]
    assert served(member, peer_context, member.peer_port)['subject'] == ((('commonName', 'cairn:member'),),)


def start_error(member, *args):
    _, log, rc = member.t.run([*member.command(), *args], ok=False, env=member.env)
    assert rc == 1, log
    return json.loads(log.splitlines()[-1])['error']


def step_error(c, *args, **kw):
    """Runs a step that must fail without changing a file."""
    before = contents(c.dir)
    _, error, rc = pki(c.t, 'rotate-ca', *c.flags(), *args, ok=False, **kw)
    assert rc == 1 and contents(c.dir) == {**before, 'rotation.lock': b''}, error
    return error


def test_init_and_issue(t):
    pki(t, 'init')
    pki(t, 'issue', 'app')
    root = t.dir / 'pki'
    files = contents(root)
    assert set(files) == {'admin.pem', 'backup-auth.key', 'clients/app.crt', 'clients/app.key', 'member/backup-auth.key',
                          'member/ca.crt', 'member/ca.key', 'member/peer-ca.crt', 'member/peer-ca.key'}
    assert files['backup-auth.key'] == files['member/backup-auth.key']
    assert all((root / name).stat().st_mode & 0o077 == 0 for name in files if not name.endswith('.crt'))
    t.run(['openssl', 'verify', '-x509_strict', '-purpose', 'sslclient', '-CAfile', 'pki/member/ca.crt',
           'pki/clients/app.crt', 'pki/admin.pem'])
    for args in (['init'], ['issue', 'app'], ['issue', '../app'], ['issue', 'cairn:member'], ['issue', 'b', '--validity=0']):
        assert pki(t, *args, ok=False)[2] != 0 and contents(root) == files, args
    (root / 'clients/app.key').unlink()
    assert 'app.crt already exists' in pki(t, 'issue', 'app', ok=False)[1]
    assert set(contents(root)) == set(files) - {'clients/app.key'}
    assert 'has expired' in pki(t, 'issue', 'b', ok=False, env=clock_ahead(t, 4000 * DAY_S))[1]


def test_rejected_settings(t):
    c, m = single(t)
    for flag, text in (('--cert-file=a', 'conflicts with --cert-file'), ('--peer-auto-tls', 'conflicts with --peer-auto-tls'),
                       ('--client-cert-auth=false', 'requires client certificates'),
                       ('--peer-cert-allowed-cn=m1', 'add cairn:member'), ('--pki-cert-validity=9s', 'at least 10s'),
                       ('--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'ECDSA'),
                       ('--pki-extra-hosts=a:2379', 'not a DNS name'),
                       (f'--listen-peer-urls=http://127.0.0.1:{m.peer_port}', 'does not use TLS'),
                       (f'--pki-dir={c.dir}', 'admin key'), ('--pki-dir=missing', 'missing/ca.crt')):
        assert text in start_error(m, flag), flag
    assert not m.data_dir.exists()
    assert 'require --pki-dir' in start_error(m, '--pki-dir=', '--pki-extra-hosts=a')
    shutil.copy(m.pki_dir / 'peer-ca.key', m.pki_dir / 'ca.key')
    assert 'no CA certificate matches the key' in start_error(m)
    m.install()
    for path in m.pki_dir.glob('peer-ca.*'):
        path.unlink()
    assert 'peer-ca.crt' in start_error(m)
    m.install()
    m.env = clock_ahead(t, 4000 * DAY_S)
    assert 'has expired' in start_error(m)


def test_new_short_lived_certificates_are_not_expiring(t):
    c, m = single(t, args=['--pki-cert-validity=1h'])
    c.start()
    report = m.ctl('doctor', '-w', 'json', ok=False)[0]
    assert '"findings"' in report and 'certificate_expiring' not in report, report


def test_member_certificates_are_not_users(t):
    c, m = single(t, name='root')
    c.start()
    assert_not_users(m, c.peer_context)
    assert is_rejected(m, tls_context(m.pki_dir / 'ca.crt', t.dir / 'peer.pem'))
    assert is_rejected(m, tls_context(m.pki_dir / 'peer-ca.crt', c.dir / 'admin.pem'), m.peer_port)
    c.ctl('user', 'add', 'root', '--no-password')
    c.ctl('auth', 'enable')
    c.ctl('user', 'list')
    pki(t, 'issue', 'app')
    assert c.ctl('--cert=pki/clients/app.crt', '--key=pki/clients/app.key', 'user', 'list', ok=False)[2] != 0


def enable_auth(c):
    c.ctl('user', 'add', 'root:secret')
    c.ctl('auth', 'enable')


def curl(member, path, body, *args):
    """Sends a request to the JSON gateway, and returns the response body."""
    return member.t.run(['curl', '-sS', '--cacert', 'pki/member/ca.crt', '-d', json.dumps(body), *args, member.url + path])[0]


def assert_needs_password(member, *cert_args):
    """The JSON gateway accepts the certificate, but only a login grants access."""
    assert 'user name is empty' in curl(member, '/v3/kv/range', {'key': 'YQ=='}, *cert_args)
    token = json.loads(curl(member, '/v3/auth/authenticate', {'name': 'root', 'password': 'secret'}, *cert_args))['token']
    assert '"revision"' in curl(member, '/v3/kv/range', {'key': 'YQ=='}, *cert_args, '-H', f'Authorization: {token}')


def test_a_certificate_lists_the_members_through_the_json_gateway(t):
    """Patroni 4.0 does that before it logs in, and with an expired token."""
    c, m = single(t, args=['--bcrypt-cost=4'])
    enable_auth(c.start())
    pki(t, 'issue', 'app', '--no-common-name', '--out=app')
    cert = ['--cert', 'app/app.crt', '--key', 'app/app.key']
    for body in ({}, {'linearizable': True}):
        for args in (['--http1.1'], ['--http2'], ['-H', 'Authorization: expired.1']):
            assert m.peer_url in curl(m, '/v3/cluster/member/list', body, *cert, *args)
    for path, body in (('cluster/member/add', {'peerURLs': ['https://127.0.0.1:1']}), ('maintenance/status', {}), ('lease/grant', {'TTL': 9})):
        assert 'user name is empty' in curl(m, f'/v3/{path}', body, *cert)


def test_tls_alone_does_not_list_the_members(t):
    pki(t, 'init')
    url = f'https://127.0.0.1:{free_port()}'
    s = t.server()
    s.args = ['--bcrypt-cost=4', '--auto-tls', f'--listen-client-urls={s.url},{url}']
    populate(s.start().ctl)
    for args in ([s.url], [url], [url, '--cert', 'pki/admin.pem']):  # this member verifies no certificate
        assert 'user name is empty' in t.run(['curl', '-ksS', '-d', '{}', f'{args[0]}/v3/cluster/member/list', *args[1:]])[0]


def test_certificates_for_the_json_gateway(t):
    c, m = single(t, args=['--bcrypt-cost=4'])
    enable_auth(c.start())
    pki(t, 'issue', 'root', '--no-common-name', '--out=app')
    assert_needs_password(m, '--cert', 'app/root.crt', '--key', 'app/root.key')
    assert 'permission denied' in c.ctl('--cert=app/root.crt', '--key=app/root.key', 'get', 'a', ok=False)[1]
    # The member rejects this request before its body arrives, and then resets an HTTP/2 stream with NO_ERROR, as etcd does
    # (RFC 9113 8.1). curl 7.88 reports that as a failure.
    assert 'CommonName of client' in curl(m, '/v3/kv/range', {'key': 'YQ=='}, '--cert', 'pki/admin.pem', '--http1.1')
    pki(t, 'issue', 'app', '--no-common-name')
    for step in ('trust', 'switch'):
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
        m.install()
    assert 'app.crt is from the old CA' in step_error(c, 'retire')


def test_export(t):
    pki(t, 'init', '--ca-validity=48h')
    export = ['export', 'out', '--pki-dir=pki/member']
    for args in ([], ['--hosts=,'], ['--hosts=a:2379'], ['--hosts=a', '--validity=0'], ['--hosts=a', '--pki-dir=pki']):
        assert pki(t, *export, *args, ok=False)[2] != 0 and not (t.dir / 'out').exists(), args
    out = pki(t, *export, '--hosts=10.0.0.1,m1.example')[0]
    files = contents(t.dir / 'out')
    assert set(files) == {'ca.crt', 'member.crt', 'member.key', 'peer-ca.crt', 'peer.crt', 'peer.key'}
    assert not any(secret in text for name, secret in contents(t.dir / 'pki/member').items() if name.endswith('.key')
                   for text in files.values())
    for name, ca in (('member', 'ca'), ('peer', 'peer-ca')):
        assert (t.dir / f'out/{name}.key').stat().st_mode & 0o077 == 0
        for host in (['-verify_ip', '10.0.0.1'], ['-verify_ip', '127.0.0.1'], ['-verify_hostname', 'm1.example']):
            t.run(['openssl', 'verify', '-x509_strict', *host, '-CAfile', f'pki/member/{ca}.crt', f'out/{name}.crt'])
    end = t.run(['openssl', 'x509', '-noout', '-enddate', '-in', 'out/member.crt'])[0].strip().partition('=')[2]
    end_s = ssl.cert_time_to_seconds(end)
    assert end_s <= time.time() + 2 * DAY_S and time.strftime('%FT%TZ', time.gmtime(end_s)) in out, out
    for name in set(files) - {'peer.key'}:
        (t.dir / 'out' / name).unlink()
    assert 'peer.key already exists' in pki(t, *export, '--hosts=a', ok=False)[1]
    assert contents(t.dir / 'out') == {'peer.key': files['peer.key']}
    for path in (t.dir / 'pki/member').glob('peer-ca.*'):
        path.unlink()
    assert 'peer-ca.crt' in pki(t, 'export', 'new', '--pki-dir=pki/member', '--hosts=a', ok=False)[1]


class ExportedMember(PkiMember):
    """A member that runs etcd with the files and settings of `pki export`."""

    def __init__(self, cluster, name, version):
        super().__init__(cluster, name)
        self.binary = str(self.t.reference(version)['etcd'])
        out = pki(self.t, 'export', f'{name}-files', f'--pki-dir={self.pki_dir}', '--hosts=127.0.0.1')[0]
        self.env = dict(line.split('=') for line in out.splitlines() if not line.startswith('#'))

    def command(self):
        return Member.command(self)


@pytest.mark.parametrize('version, layout', [
    ('3.7', 'rotation'), *(pytest.param(*case, marks=pytest.mark.nightly)
                           for case in (('3.7', 'kubeadm'), ('3.6', 'plain'), ('3.5', 'plain')))])
def test_exported_files_work_with_etcd(t, version, layout):
    c, m = single(t, args=['--peer-cert-allowed-cn=cairn:member', '--bcrypt-cost=4'])
    m.args = [f'--compatibility-version={version}']
    if layout == 'kubeadm':
        use_kubeadm_ca(c)
    if layout == 'rotation':  # m is at the step trust, and etcd's files are from the step switch
        pki(t, 'init', '--dir=new')
        for name in ('ca.crt', 'peer-ca.crt'):
            (c.dir / 'member' / name).write_text((m.pki_dir / name).read_text() + (t.dir / 'new/member' / name).read_text())
        m.install()
        for name in ('ca.key', 'peer-ca.key'):
            shutil.copy(t.dir / 'new/member' / name, c.dir / 'member')
    etcd = ExportedMember(c, 'm2', version)
    c.members.append(etcd)
    enable_auth(c.start())
    etcd.ctl('put', 'a', '1')
    assert m.ctl('get', 'a')[0] == 'a\n1\n'
    for member in c.members:
        assert_needs_password(member, '--cert', 'm2-files/member.crt', '--key', 'm2-files/member.key')
        error = member.ctl('--cert=m2-files/member.crt', '--key=m2-files/member.key', 'get', 'a', ok=False)[1]
        assert 'permission denied' in error, error


def use_kubeadm_ca(c):
    """Makes the members share a directory like kubeadm's, with one RSA CA. Returns its path."""
    t, etcd = c.t, c.t.dir / 'etcd'
    etcd.mkdir()
    t.run(['openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '3650', '-subj', '/CN=etcd-ca', '-addext',
           'keyUsage=critical,digitalSignature,keyEncipherment,keyCertSign', '-keyout', 'etcd/ca.key', '-out', 'etcd/ca.crt'])
    pki(t, 'issue', 'root', '--dir=etcd')
    (c.dir / 'admin.pem').write_text((t.dir / 'root.crt').read_text() + (t.dir / 'root.key').read_text())
    shutil.copy(etcd / 'ca.crt', c.dir / 'member')
    c.update_clients()
    shutil.rmtree(c.dir / 'member')
    shutil.copytree(etcd, c.dir / 'member')
    for m in c.members:
        m.pki_dir = etcd
    return etcd


def test_kubeadm_directory(t):
    """One RSA CA, which two members share with kubeadm's own certificates."""
    c = PkiCluster(t, names=['root', 'm2'], args=['--client-cert-auth=true', '--peer-cert-allowed-cn=cairn:member'])
    etcd = use_kubeadm_ca(c)
    for name in ('server.crt', 'server.key', 'peer.crt', 'peer.key'):
        (etcd / name).write_text('belongs to kubeadm')
    before = contents(etcd)
    m = c.start().members[0]
    assert is_rejected(m, c.context, m.peer_port)
    peer = peer_pair(t, etcd / 'ca')
    assert_not_users(m, tls_context(etcd / 'ca.crt', peer))
    c.ctl('user', 'add', 'root', '--no-password')
    c.ctl('auth', 'enable')
    error = c.ctl(f'--cert={peer}', f'--key={peer}', 'user', 'list', ok=False)[1]
    assert 'user name not found' in error or 'permission denied' in error, error
    assert 'never changed' in c.ctl('pki', 'rotate-ca', 'trust', '--dir=etcd', ok=False)[1]
    assert contents(etcd) == before


def test_kubeadm_node_name_and_reencoded_ca(t):
    """Go compares the issuer with the CA's subject byte for byte, unlike OpenSSL."""
    c, m = single(t, name='node-1.example')
    etcd = use_kubeadm_ca(c)
    c.start()
    for context, port in ((None, None), (tls_context(etcd / 'ca.crt', c.dir / 'admin.pem'), m.peer_port)):
        assert ('DNS', m.name) in served(m, context, port)['subjectAltName']
    utf8, printable = b'\x0c\x07etcd-ca', b'\x13\x07etcd-ca'
    assert utf8 in served(m, is_binary=True)
    (t.dir / 'printable.cnf').write_text('[req]\nstring_mask=default\n')
    t.run(['openssl', 'req', '-x509', '-config', 'printable.cnf', '-key', 'etcd/ca.key', '-days', '3650', '-subj', '/CN=etcd-ca',
           '-addext', 'basicConstraints=critical,CA:TRUE', '-addext', 'subjectKeyIdentifier=hash', '-out', 'new.crt'])
    (t.dir / 'new.crt').replace(etcd / 'ca.crt')
    until('a certificate with the new issuer', lambda: printable in served(m, is_binary=True))
    m.stop()
    m.args = ['--name=.not a host']
    c.start()


@pytest.mark.nightly
def test_backup_key_and_restart_with_another_address_and_clock(t):
    c, m = single(t, args=[f'--backup-to=file://{t.dir}/backup', '--pki-cert-validity=24h'])
    (t.dir / 'backup').mkdir()
    c.start()
    c.ctl('put', 'a', '1')
    c.ctl('backup', 'wait')
    m.stop()
    get = [str(t.bin('cairnctl')), 'backup', 'get', 'copy.db', f'file://{t.dir}/backup']
    assert 'authentication key' in t.run(get, ok=False)[1]
    t.run(get, env={'CAIRN_BACKUP_AUTH_KEY_FILE': str(c.dir / 'backup-auth.key')})
    # The certificates have expired by the member's clock. The new ones must be valid by the client's clock too.
    m.env, m.client_host, c.args = clock_ahead(t, 10 * DAY_S), '127.0.0.2', ['--pki-extra-hosts=etcd.example.,fd00::1']
    c.start()
    names = {name for _, name in served(m)['subjectAltName']}
    assert {'127.0.0.2', 'etcd.example', 'localhost', 'FD00:0:0:0:0:0:0:1'} <= names
    assert 'found invalid file' not in m.log()


def test_failed_renewal_is_reported_and_the_member_keeps_serving(t):
    c, m = single(t)
    c.start()
    serial = served(m)['serialNumber']
    (m.pki_dir / 'ca.crt').write_text('')
    assert 'no CA certificate matches' in expect_condition(m, 'certificate_renewal_failing')[0]['what']
    assert 'cannot load its --pki-dir' in step_error(c, 'trust', '--wait=0')
    pki(t, 'init', '--dir=other')
    shutil.copytree(t.dir / 'other/member', m.pki_dir, dirs_exist_ok=True)
    until('the foreign CA is rejected', lambda: 'lacks the CA' in m.ctl('doctor', ok=False)[0])
    assert served(m)['serialNumber'] == serial
    m.install()
    expect_cleared(m, 'certificate_renewal_failing')


def test_second_process_cannot_change_what_a_member_trusts(t):
    c, m = single(t)
    c.start()
    serial = served(m)['serialNumber']
    pki(t, 'init', '--dir=other')
    start_error(m, '--pki-dir=other/member')
    assert [p.name for p in m.data_dir.iterdir()] == ['member']
    shutil.copytree(t.dir / 'other/member', m.pki_dir, dirs_exist_ok=True)
    until('the foreign CA is rejected', lambda: 'lacks the CA' in m.ctl('doctor', ok=False)[0])
    assert served(m)['serialNumber'] == serial
    assert is_rejected(m, tls_context(c.dir / 'member/ca.crt', t.dir / 'other/admin.pem'))


@pytest.mark.nightly
def test_waiting_member_renews_and_does_not_block_a_restore(t):
    (t.dir / 'backup').mkdir()
    c, m = single(t, args=[f'--backup-to=file://{t.dir}/backup'])
    c.start().ctl('put', 'a', '1')
    c.ctl('backup', 'wait')
    c.ctl('snapshot', 'save', 'copy.db')
    m.kill()
    shutil.rmtree(m.data_dir)

    def restore():
        t.run([str(t.bin('cairnutl')), 'snapshot', 'restore', 'copy.db', f'--data-dir={m.data_dir}', '--name=m1',
               f'--initial-cluster=m1={m.peer_url}', f'--initial-advertise-peer-urls={m.peer_url}'])

    start_error(m)
    assert not m.data_dir.exists() or not list(m.data_dir.iterdir())
    restore()
    shutil.rmtree(m.data_dir)
    m.args = [f'--join=m1={m.peer_host}:{m.peer_port}', '--pki-cert-validity=10s']
    m.start().wait_for_log('contains a backup')
    serial = served(m)['serialNumber']
    until('a renewal', lambda: served(m)['serialNumber'] != serial)
    m.kill()
    restore()
    assert c.start().ctl('get', 'a')[0] == 'a\n1\n'
    assert [p.name for p in m.data_dir.iterdir()] == ['member']


def test_short_certificates_are_renewed_before_the_warning(t):
    """doctor warns 3 s before these certificates expire, which is 7 s after they were issued."""
    c, m = single(t, args=['--pki-cert-validity=10s'])
    c.start()
    ends = set()

    def has_early_renewal():
        ends.add(ssl.cert_time_to_seconds(served(m)['notAfter']))
        return any(0 < a - b < 7 for a in ends for b in ends)
    until('an early renewal', has_early_renewal)


@pytest.mark.nightly
def test_retired_ca_is_not_trusted_again(t):
    c = PkiCluster(t, names=['m1', 'm2']).start()
    m1, m2 = c.members
    shutil.copy(c.dir / 'admin.pem', t.dir / 'old.pem')
    shutil.copytree(c.dir / 'member', t.dir / 'oldest')
    for step in ('trust', 'switch', 'retire'):
        if step == 'retire':
            shutil.copytree(c.dir / 'member', t.dir / 'stale')
            assert 'old.pem is from the old CA' in step_error(c, step, '--cert=old.pem', '--key=old.pem')
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
        m1.install()
        m2.install()
    out = c.ctl('pki', 'rotate-ca', 'finish', '--wait=60s')[0]
    archive, = c.dir.glob('rotation-*')
    archived = contents(archive).values()
    assert archive.name in out and len(archived) == 4 and not set(archived) & set(contents(c.dir / 'member').values())
    c.update_clients()
    await_findings(c.ctl, absent=[name for name in doctor_entries() if name.startswith('ca_')])
    shutil.copytree(t.dir / 'stale', m2.pki_dir, dirs_exist_ok=True)
    until('the outdated copy is rejected', lambda: 'was retired' in c.ctl('doctor', '-w', 'json', ok=False)[0])
    assert is_rejected(m2, tls_context(c.dir / 'member/ca.crt', t.dir / 'old.pem'))
    m2.kill()
    m2.start()
    until('doctor reports the difference', lambda: 'ca_mismatch' in c.ctl('doctor', '-w', 'json', ok=False)[0])
    # If all members have the outdated copy, nothing differs.
    m1.kill()
    shutil.copytree(t.dir / 'stale', m1.pki_dir, dirs_exist_ok=True)
    m1.start()
    c.wait()
    expect_condition(m1, 'ca_rotation_unfinished')
    m1.install()
    expect_cleared(m1, 'ca_rotation_unfinished')
    m2.kill()
    shutil.copytree(t.dir / 'oldest', m2.pki_dir, dirs_exist_ok=True)
    m2.start()
    until('doctor names the directory', lambda: 'may be outdated' in c.ctl('doctor', '--command-timeout=1s', ok=False)[0])


def test_files_of_a_canceled_rotation_do_not_block_the_next(t):
    c, m = single(t)
    c.start().ctl('pki', 'rotate-ca', 'trust')
    shutil.copytree(c.dir / 'member', t.dir / 'canceled')
    c.ctl('pki', 'rotate-ca', 'cancel')
    c.ctl('pki', 'rotate-ca', 'trust')
    for source in (c.dir / 'member', t.dir / 'canceled', c.dir / 'member'):
        shutil.copytree(source, m.pki_dir, dirs_exist_ok=True)
        time.sleep(1.5)  # the member reads the files once per second
    c.ctl('pki', 'rotate-ca', 'switch')


def test_quick_and_interrupted_cancels(t):
    c, m = single(t)
    c.start()
    before = {**contents(c.dir), 'rotation.lock': b''}
    for _ in range(3):
        c.ctl('pki', 'rotate-ca', 'trust')
        shutil.copytree(c.dir / 'rotation', t.dir / 'rotation', dirs_exist_ok=True)
        c.ctl('pki', 'rotate-ca', 'cancel')
    assert contents(c.dir) == before, 'no copy of a key is left'
    assert 'no rotation is in progress' in step_error(c, 'cancel')
    shutil.copytree(t.dir / 'rotation', c.dir / 'rotation')  # as if the last action of cancel had failed
    assert 'rotate-ca cancel`' in c.ctl('pki', 'rotate-ca')[0]
    c.ctl('pki', 'rotate-ca', 'cancel')
    assert contents(c.dir) == before


def test_unusable_new_ca_is_rejected_and_can_be_canceled(t):
    c, m = single(t)
    c.start()
    before = contents(c.dir / 'member'), (c.dir / 'admin.pem').read_bytes()
    assert 'not yet valid' in step_error(c, 'trust', env=clock_ahead(t, 2 * DAY_S))
    assert 'expire within an hour' in step_error(c, 'trust', '--ca-validity=10m')
    for _ in range(2):
        c.ctl('pki', 'rotate-ca', 'trust', '--ca-validity=2h')
    assert 'already exist' in step_error(c, 'trust', '--ca-validity=87600h')
    m.stop()
    m.install()
    m.env = clock_ahead(t, DAY_S)
    c.start()
    assert 'rotate-ca cancel' in step_error(c, 'switch')
    c.ctl('pki', 'rotate-ca', 'cancel')
    assert (contents(c.dir / 'member'), (c.dir / 'admin.pem').read_bytes()) == before
    for step in ('trust', 'switch'):
        m.install()
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
    assert 'only between' in step_error(c, 'cancel')


def test_keys_are_not_written_to_existing_temporary_files(t):
    c, m = single(t)
    c.start().ctl('pki', 'rotate-ca', 'trust')
    m.install()
    for path in (t.dir / 'victim', c.dir / 'member/ca.key.tmp'):
        path.write_text('public')
        path.chmod(0o644)
    (c.dir / 'admin.pem.tmp').symlink_to(t.dir / 'victim')
    c.ctl('pki', 'rotate-ca', 'switch', '--wait=60s')
    assert (t.dir / 'victim').read_text() == 'public'
    assert all((c.dir / name).lstat().st_mode & 0o077 == 0 for name in ('admin.pem', 'member/ca.key'))


def test_expiring_ca_is_reported_and_can_be_rotated(t):
    c, m = single(t, init=['--ca-validity=48h'])
    c.start()
    assert 'ca.crt expires in 4' in expect_condition(m, 'certificate_renewal_failing')[0]['what']
    for step in ('trust', 'switch'):
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
        m.install()
    c.update_clients()
    expect_cleared(m, 'certificate_renewal_failing')
    assert m.log().count('issued a certificate') == 4, 'a certificate that ends with its CA is not renewed in a loop'


def test_rotation_fails_closed_and_resumes(t):
    c = PkiCluster(t, names=['m1']).start()
    m1, m2 = c.members[0], PkiMember(c, 'm2')
    pki(t, 'issue', 'app')
    assert 'no rotation is in progress' in step_error(c, 'switch')
    c.ctl('member', 'add', 'm2', '--learner', f'--peer-urls={m2.peer_url}')
    assert 'has never been started' in step_error(c, 'trust')
    m2.initial = ('existing', f'm1={m1.peer_url},m2={m2.peer_url}')
    m2.start()
    until('the learner has published its URL', lambda: m2.url in c.ctl('member', 'list')[0])
    with open(c.dir / 'rotation.lock') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert 'is running' in step_error(c, 'trust')

    def interrupted(step, unwritten):
        """Runs a step twice, the second time from the state after a crash between its two files."""
        old = (c.dir / unwritten).read_bytes()
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
        complete = contents(c.dir / 'member')
        (c.dir / unwritten).write_bytes(old)
        assert f'rotate-ca {step}`' in c.ctl('pki', 'rotate-ca')[0]
        c.ctl('pki', 'rotate-ca', step, '--wait=60s')
        assert contents(c.dir / 'member') == complete

    interrupted('trust', 'member/peer-ca.crt')
    m1.install()
    until('only m2 is not ready', lambda: '(m2) does not use the current' in step_error(c, 'switch', '--wait=0'))
    m2.stop()
    m2.install()
    error = step_error(c, 'switch', '--wait=0', '--command-timeout=1s')
    assert '(m2) cannot be checked' in error or 'peer_unreachable' in error, error
    m2.start()
    until('the learner answers', lambda: m2.ctl('endpoint', 'status', ok=False)[2] == 0)
    interrupted('switch', 'member/peer-ca.key')
    assert 'out of order' in step_error(c, 'trust') and 'out of order' in step_error(c, 'finish')
    assert 'app.crt is from the old CA' in step_error(c, 'retire')
    shutil.rmtree(c.dir / 'clients')
    assert 'does not use the current' in step_error(c, 'retire', '--wait=0')


def test_renewals_and_rotation_under_load(t):
    c = soak(t, renewals=3, validity_s=18)
    c.members[0].kill()
    c.members[0].start()
    c.wait()


def test_promotion_through_a_follower_with_certificate_authentication(t):
    c = PkiCluster(t, names=['m1', 'm2'], args=['--strict-reconfig-check=false']).start()
    for command in ('user add root --no-password', 'user grant-role root root', 'auth enable'):
        c.ctl(*command.split())
    leader = c.leader()
    follower, = (m for m in c.members if m is not leader)
    learner = PkiMember(c, 'm3')
    c.ctl('member', 'add', 'm3', '--learner', f'--peer-urls={learner.peer_url}')
    c.members.append(learner)
    learner.initial = ('existing', c.initial_cluster())
    learner.start()
    until('the learner has started', lambda: ', m3,' in leader.ctl('member', 'list')[0])
    pki(t, 'issue', 'nobody')
    denied = follower.ctl('member', 'promote', 'm3', '--cert=pki/clients/nobody.crt', '--key=pki/clients/nobody.key', ok=False)
    assert denied[2] != 0 and 'true' in leader.ctl('member', 'list')[0], denied
    follower.ctl('member', 'promote', 'm3')


@pytest.mark.nightly
def test_backup_commands_find_the_authentication_key(t):
    (t.dir / 'store').mkdir()
    url = f'file://{t.dir}/store'
    c, m = single(t, args=['--backup-to', url])
    c.start().ctl('backup', 'wait')
    c.ctl('put', 'a', '1')
    c.ctl('backup', 'wait')
    for command in (['get', 'x.db'], ['get', 'x.db', '--to=-1s'], ['log', 'a'], ['check'], ['undelete', '--before-delete=a']):
        _, err, rc = c.ctl('backup', *command, ok=False)
        assert rc == 1 and 'the backup authentication key is missing' in err, (command, err)
        assert 'another time' not in err and 'rejected' not in err, (command, err)
    config = {'endpoints': [m.url], 'backup-auth-key-file': 'pki/backup-auth.key'}
    env = {'CAIRNCTL_CONFIG': write(t, config, name='cairnctl.yaml')}
    assert 'revision 2' in ctl(t, 'backup', 'log', 'a', url, env=env)[0]
    assert 'key is missing' in fails(t, 'backup', 'log', 'a', url, '--endpoints=https://other:2379', env=env)
    assert 'revision 2' in ctl(t, 'backup', 'log', 'a', url, f'--pki-dir={m.pki_dir}')[0]
    pki(t, 'init', '--dir=other')
    err = fails(t, 'backup', 'get', 'x.db', url, '--to=-1s', '--pki-dir=other/member')
    assert 'another key' in err and 'another time' not in err, err
    m.stop()
    m.args = ['--backup-auth-key-file=']
    c.wait([m.start()]).ctl('put', 'b', '1')
    assert 'a restore would reject its uploads' in c.ctl('backup', 'wait', ok=False)[1]


@pytest.mark.nightly
@covers('how-to/built-in-pki.md')
def test_how_to(t):
    r = Run(t, BUILT_IN)
    r.start_all()
    issue, trust, install, *steps = r.blocks('how-to/built-in-pki.md', 6)
    r.run(issue)
    for step in (trust, *steps):
        r.run(step)
        r.run(install)
    r.admin('cairnctl --cert pki/clients/app.crt --key pki/clients/app.key put a 1')
