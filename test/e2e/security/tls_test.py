"""Tests client and peer TLS with Debian's etcdctl 3.4 and cairnctl: client certificates, certificate rotation under
load and by SIGHUP, connections that must be rejected, and --auto-tls.
"""
import http.server
import json
import pathlib
import shutil
import signal
import socket
import ssl
import subprocess
import threading

from cairn_test import HANG_S, free_port
from tls_server import Certs, TlsServer

REJECTED = 'rejected connection on client endpoint'


def certs_of(t):
    return Certs(t).server().cert('client', 'alice')


def session(t, ctl, client_certs):
    c = certs_of(t)
    s = TlsServer(t, c, ca=client_certs).start()
    flags = c.flags() if client_certs else ['--cacert', c.path('ca.crt')]
    for i in range(30):
        s.tool('put', f'/registry/p{i:02}', f'value {i}', ctl=ctl, flags=flags)
    keys = s.tool('get', '/registry/', '--prefix', '--keys-only', ctl=ctl, flags=flags)[0].split()
    assert keys == [f'/registry/p{i:02}' for i in range(30)], keys
    big = 'x' * 1000000
    for i in range(4):
        subprocess.run([str(t.bin(ctl)), *flags, '--endpoints', s.url, 'put', f'big{i}'], input=big,
                       text=True, check=True, capture_output=True, timeout=HANG_S, cwd=t.dir,
                       env={'ETCDCTL_API': '3', 'PATH': '/usr/bin:/bin'})
    assert s.tool('get', 'big', '--prefix', '--print-value-only', ctl=ctl,
                  flags=flags)[0] == (big + '\n') * 4
    s.tool('snapshot', 'save', str(t.dir / 'b.db'), ctl=ctl, flags=flags)
    assert 'is healthy' in ''.join(s.tool('endpoint', 'health', ctl=ctl, flags=flags)[:2])
    assert s.stop() in (-15, 143)
    status = json.loads(t.run([str(t.bin('cairnutl')), 'snapshot', 'status', str(t.dir / 'b.db'), '-w',
                               'json'])[0])
    assert status['totalKey'] == 34, status
    assert s.lines('serving client traffic securely'), s.log()
    assert 'insecurely' not in s.log()


def test_session_debian_etcdctl(t):
    session(t, 'debian-etcdctl', False)


def test_session_debian_etcdctl_client_certs(t):
    session(t, 'debian-etcdctl', True)


def test_session_cairnctl(t):
    session(t, 'cairnctl', False)


def test_session_cairnctl_client_certs(t):
    session(t, 'cairnctl', True)


def test_trusted_ca_alone_is_mandatory(t):
    c = certs_of(t)
    s = TlsServer(t, c, '--trusted-ca-file', c.path('ca.crt'), ca=False).start()
    s.tool('put', 'k', 'v')
    s.expect_rejected('remote error: tls: certificate required', flags=['--cacert', c.path('ca.crt')])
    line = s.wait_line(REJECTED, "tls: client didn't provide a certificate")[0]
    assert line['level'] == 'warn' and line['server-name'] == '', line


def test_wrong_certificates(t):
    """Certificates from another CA, expired ones and those with the wrong key usage are rejected, with a reason on
    both sides.
    """
    c = certs_of(t)
    other = Certs(t, 'other').cert('client', 'mallory')
    c.cert('old', 'old', days=-1).cert('server-only', 'so', usage='serverAuth')
    s = TlsServer(t, c).start()
    ca = ['--cacert', c.path('ca.crt')]
    for flags, message, logged in (
            (ca + other.flags()[2:], 'unknown certificate authority',
             'x509: certificate signed by unknown authority'),
            (c.flags('old'), 'expired certificate', 'x509: certificate has expired or is not yet valid'),
            (c.flags('server-only'), 'bad certificate',
             'x509: certificate specifies an incompatible key usage')):
        s.expect_rejected('remote error: tls: ' + message, flags=flags)
        s.wait_line(REJECTED, 'tls: failed to verify certificate: ' + logged)
    s.tool('put', 'k', 'v')


def test_name_constraints_do_not_apply_to_the_common_name(t):
    c = Certs(t)
    c.openssl('req', '-x509', '-new', '-key', c.path('ca.key'), '-subj', '/CN=ca', '-out', c.path('ca.crt'),
              '-addext', 'nameConstraints=critical,permitted;DNS:localhost')
    c.server().cert('client', 'alice.smith').cert('outside', 'bob', 'DNS:bob.example')
    s = TlsServer(t, c).start()
    s.tool('put', 'k', 'v')
    s.expect_rejected('', ctl='cairnctl', flags=c.flags('outside'))
    s.wait_line(REJECTED, 'not authorized to sign for this name')


def test_wrong_server(t):
    """The client rejects a server certificate from another CA or for another name."""
    c = certs_of(t)
    other = Certs(t, 'other')
    s = TlsServer(t, c, ca=False).start()
    unknown = ('transport: authentication handshake failed: tls: failed to verify certificate: x509: '
               'certificate signed by unknown authority')
    s.expect_rejected(unknown, flags=['--cacert', other.path('ca.crt')])
    s.expect_rejected(unknown, flags=[])
    assert s.tool('put', 'k', 'v', flags=['--insecure-skip-tls-verify'])[0] == 'OK\n'
    assert s.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')], url=s.url[8:])[0] == 'OK\n'
    by_name = f'https://localhost:{s.client_port}'
    assert s.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')], url=by_name)[0] == 'OK\n'
    s.stop()
    c.cert('server', 'elsewhere', 'IP:10.0.0.1', 'serverAuth')
    s.start()
    s.expect_rejected('x509: certificate is valid for 10.0.0.1, not 127.0.0.1', flags=['--cacert', c.path('ca.crt')])


def test_plain_and_tls_mixed_up(t):
    c = certs_of(t)
    s = TlsServer(t, c, ca=False).start()
    s.expect_rejected('error reading server preface', flags=[], url=s.url.replace('https', 'http'))
    s.wait_line(REJECTED, 'tls: first record does not look like a TLS handshake')
    with socket.create_connection(('127.0.0.1', s.client_port), HANG_S) as k:
        k.sendall(b'GET /health HTTP/1.1\r\nHost: x\r\n\r\n')
        assert k.recv(100) == b''
    s.stop()
    p = t.server(name='plain').start()
    _, err, rc = t.run([str(t.bin('etcdctl')), '--cacert', c.path('ca.crt'), '--endpoints',
                        f'https://{p.endpoint}', '--command-timeout', '1s', 'get', 'k'], ok=False)
    assert rc == 1 and 'transport: authentication handshake failed: EOF' in err, err
    assert 'the client uses TLS (https://), but this address serves plain HTTP (http://)' in p.log(), p.log()


def test_http_and_https_on_one_port(t):
    c = certs_of(t)
    s = TlsServer(t, c, ca=False)
    command = [x if x != s.url else f'{s.url},{s.url.replace("https", "http")}' for x in s.command()]
    s.command = lambda: command
    s.start()
    s.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')])
    assert s.ctl('get', 'k')[0] == 'k\nv\n'
    assert s.lines('serving client traffic securely')
    assert s.lines('serving client traffic insecurely; this is strongly discouraged!')


def context(c, name=None):
    x = ssl.create_default_context(cafile=c.path('ca.crt'))
    x.set_alpn_protocols(['http/1.1'])
    if name:
        x.load_cert_chain(c.path(f'{name}.crt'), c.path(f'{name}.key'))
    return x


class OpenConnections:
    """Connections that must survive every reload. Each sends one request per check."""

    def __init__(self, s, c, count):
        self.name, self.port = 'client', s.client_port
        self.conns = [context(c, 'client').wrap_socket(
            socket.create_connection(('127.0.0.1', s.client_port), HANG_S), server_hostname='127.0.0.1')
            for _ in range(count)]

    def request(self):
        for k in self.conns:
            k.sendall(b'GET /version HTTP/1.1\r\nHost: x\r\n\r\n')
            text = b''
            while b'etcdserver' not in text:
                more = k.recv(4096)
                assert more != b'', 'a connection was lost'
                text += more

    def close(self):
        for k in self.conns:
            k.close()


def presented(s, c):
    """Returns the serial number of the certificate that the server presents to a new connection."""
    raw = socket.create_connection(('127.0.0.1', s.client_port), HANG_S)
    with context(c, 'client').wrap_socket(raw, server_hostname='127.0.0.1') as k:
        return k.getpeercert()['serialNumber'].lower().lstrip('0')


def wait_presented(s, c, serial):
    s.until('the new certificate is used', lambda: presented(s, c) == serial.lstrip('0'))


def test_reload_under_load(t):
    """Rotates the certificate with and without SIGHUP while clients write and existing connections stay open."""
    c = certs_of(t)
    s = TlsServer(t, c).start()
    keeper = OpenConnections(s, c, 5)
    stop, errors, count = threading.Event(), [], [0]

    def write():
        while not stop.is_set():
            out, err, rc = s.tool('put', 'k', 'v', ok=False)
            if rc != 0:
                errors.append(err)
            count[0] += 1

    writers = [threading.Thread(target=write) for _ in range(2)]
    for w in writers:
        w.start()
    before = presented(s, c)
    for hangup in (False, True, False):
        c.server('next')
        shutil.copy(c.path('next.key'), c.path('server.key'))
        shutil.copy(c.path('next.crt'), c.path('server.crt'))
        if hangup:
            s.process.send_signal(signal.SIGHUP)
        wait_presented(s, c, c.serial('next'))
        keeper.request()
    stop.set()
    for w in writers:
        w.join()
    assert not errors, errors[0]
    assert count[0] > 5 and presented(s, c) != before
    assert s.lines('received signal; reloading TLS files')
    assert s.process.poll() is None
    keeper.close()


def test_invalid_reload_is_rejected(t):
    c = certs_of(t)
    s = TlsServer(t, c).start()
    keeper = OpenConnections(s, c, 2)
    serial = c.serial('server')
    good = pathlib.Path(c.path('server.crt')).read_bytes()
    msg = 'failed to reload TLS files; keeping the current ones'
    for content, text in ((good[:len(good) // 2], 'tls: failed to find any PEM data in certificate input'),
                          (pathlib.Path(c.path('client.crt')).read_bytes(),
                           'tls: private key does not match public key')):
        pathlib.Path(c.path('server.crt')).write_bytes(content)
        s.wait_line(msg, text)
        assert presented(s, c) == serial.lstrip('0')
    pathlib.Path(c.path('server.crt')).unlink()
    s.wait_line(msg, 'no such file or directory')
    s.tool('put', 'k', 'v')
    n = len(s.lines(msg))
    s.process.send_signal(signal.SIGHUP)
    s.wait_line(msg, 'no such file or directory', 2)
    pathlib.Path(c.path('server.crt')).write_bytes(good)
    s.process.send_signal(signal.SIGHUP)
    s.wait_line('TLS files have not changed')
    keeper.request()
    keeper.close()
    assert len(s.lines(msg)) == n + 1, s.log()


def test_ca_rotation(t):
    """The CA file is reloaded, first with both CAs and then with only the new one. Existing connections stay open."""
    c = certs_of(t)
    new = Certs(t, 'new').cert('client', 'bob')
    flags = ['--cacert', c.path('ca.crt')] + new.flags()[2:]
    old_ca, new_ca = (pathlib.Path(x.path('ca.crt')).read_text() for x in (c, new))
    trusted = t.dir / 'trusted.crt'
    trusted.write_text(old_ca)
    s = TlsServer(t, c, '--trusted-ca-file', str(trusted), ca=False).start()
    keeper = OpenConnections(s, c, 2)
    s.expect_rejected('unknown certificate authority', flags=flags)
    trusted.write_text(old_ca + new_ca)
    s.wait_line('reloaded TLS files; new connections use them')
    s.tool('put', 'k', 'v', flags=flags)
    s.tool('put', 'k', 'v')
    trusted.write_text(new_ca)
    s.wait_line('reloaded TLS files; new connections use them', count=2)
    s.tool('put', 'k', 'v', flags=flags)
    s.expect_rejected('unknown certificate authority')
    keeper.request()
    keeper.close()


def test_revoked(t):
    c = certs_of(t).cert('second', 'bob')
    c.revoke(None, 'list')
    s = TlsServer(t, c, '--client-crl-file', c.path('list')).start()
    s.tool('put', 'k', 'v')
    c.revoke('client', 'list')
    s.wait_line('reloaded TLS files; new connections use them')
    s.expect_rejected('error reading server preface')
    line = s.wait_line(REJECTED, f'transport: certificate serial {c.serial("client")} revoked')[0]
    assert line['ip-addresses'] == [] and line['dns-names'] == [], line
    s.tool('put', 'k', 'v', flags=c.flags('second'))


def test_allowed_hostname(t):
    c = certs_of(t).cert('named', 'x', 'DNS:*.clients.example')
    s = TlsServer(t, c, '--client-cert-allowed-hostname', 'other.example,a.clients.example').start()
    s.expect_rejected('remote error: tls: bad certificate')
    s.wait_line(REJECTED, 'client certificate authentication failed')
    s.tool('put', 'k', 'v', flags=c.flags('named'))


def test_versions_and_suites(t):
    c = certs_of(t)
    s = TlsServer(t, c, '--tls-min-version', 'TLS1.3', ca=False).start()
    x = context(c)
    x.maximum_version = ssl.TLSVersion.TLSv1_2
    try:
        x.wrap_socket(socket.create_connection(('127.0.0.1', s.client_port), HANG_S),
                      server_hostname='127.0.0.1')
        raise AssertionError('TLS 1.2 was accepted')
    except ssl.SSLError:
        pass
    s.wait_line(REJECTED, 'tls: client offered only unsupported versions: [303')
    s.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')])
    s.stop()
    s = TlsServer(t, c, '--tls-max-version', 'TLS1.2', '--cipher-suites',
               'TLS_RSA_WITH_RC4_128_SHA,TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256', ca=False,
               name='suites').start()
    raw = socket.create_connection(('127.0.0.1', s.client_port), HANG_S)
    with context(c).wrap_socket(raw, server_hostname='127.0.0.1') as k:
        assert k.cipher()[0] == 'ECDHE-ECDSA-AES128-GCM-SHA256' and k.version() == 'TLSv1.2', k.cipher()
    s.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')])


def test_auto_tls(t):
    c = certs_of(t)
    s = TlsServer(t, c, ca=False)
    s.args = ['--auto-tls', '--self-signed-cert-validity', '2']
    s.start()
    cert, key = (s.data_dir / 'fixtures' / 'client' / n for n in ('cert.pem', 'key.pem'))
    assert key.stat().st_mode & 0o777 == 0o600, oct(key.stat().st_mode)
    assert key.read_text().startswith('-----BEGIN EC PRIVATE KEY-----')
    text = c.openssl('x509', '-in', str(cert), '-noout', '-text')
    for part in ('O = etcd', 'secp521r1', 'IP Address:127.0.0.1', 'CA:TRUE', 'TLS Web Server Authentication'):
        assert part in text, text
    days = c.openssl('x509', '-in', str(cert), '-noout', '-checkend', str(729 * 86400))
    assert 'will not expire' in days, days
    assert s.lines('automatically generate certificates')
    s.tool('put', 'k', 'v', flags=['--insecure-skip-tls-verify'])
    s.tool('put', 'k', 'v', flags=['--cacert', str(cert)])
    s.stop()
    before = cert.read_bytes()
    s.start()
    assert cert.read_bytes() == before
    s.tool('get', 'k', flags=['--cacert', str(cert)])


def use_config_file(s, security):
    """Configures the server from a file. `security` is the YAML to add after the name and URLs."""
    path, peer = s.t.dir / f'{s.name}.yml', f'http://127.0.0.1:{free_port()}'
    path.write_text(
        f'name: m\ndata-dir: {s.data_dir}\nlisten-client-urls: {s.url}\nadvertise-client-urls: {s.url}\n'
        f'listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\ninitial-cluster: m={peer}\n{security}')
    s.command = lambda: [s.binary, '--config-file', str(path)]
    return s


def files(c):
    return (f'  cert-file: {c.path("server.crt")}\n  key-file: {c.path("server.key")}\n'
            f'  client-cert-auth: true\n  trusted-ca-file: {c.path("ca.crt")}\n')


def test_config_file_and_environment(t):
    c = certs_of(t)
    s = use_config_file(TlsServer(t, c), 'client-transport-security:\n' + files(c)).start()
    flags = c.flags()
    env = {'ETCDCTL_CACERT': flags[1], 'ETCDCTL_CERT': flags[3], 'ETCDCTL_KEY': flags[5],
           'ETCDCTL_ENDPOINTS': s.url}
    assert t.run([str(t.bin('etcdctl')), 'put', 'k', 'v'], env=env)[0] == 'OK\n'
    s.expect_rejected('certificate required', flags=['--cacert', c.path('ca.crt')])


def test_config_file_merges(t):
    """TLS settings included through a YAML merge key take effect. Unknown keys are logged."""
    c = certs_of(t)
    s = use_config_file(TlsServer(t, c), 'x-tls: &tls\n' + files(c) + 'client-transport-security:\n  <<: *tls\n  alowed-cn: [x]\n')
    s.start()
    s.tool('put', 'k', 'v')
    s.expect_rejected('certificate required', flags=['--cacert', c.path('ca.crt')])
    line = s.wait_line('unknown keys in the configuration file have no effect; check their spelling')[0]
    assert line['keys'] == ['client-transport-security.alowed-cn', 'x-tls'], line


def test_config_file_allowed_cn(t):
    """allowed-cn exists only in the configuration file."""
    c = certs_of(t).cert('second', 'second')
    s = use_config_file(TlsServer(t, c), 'client-transport-security:\n' + files(c) + '  allowed-cn: [first, second]\n').start()
    s.expect_rejected('remote error: tls: bad certificate')
    s.tool('put', 'k', 'v', flags=c.flags('second'))


def test_failover(t):
    """The first endpoint is down, the second has an untrusted certificate, and the third responds."""
    c = certs_of(t)
    other = Certs(t, 'other').server()
    good, bad = TlsServer(t, c, ca=False, name='good').start(), TlsServer(t, other, ca=False, name='bad').start()
    urls = f'https://127.0.0.1:{free_port()},{bad.url},{good.url}'
    for _ in range(6):
        good.tool('put', 'k', 'v', flags=['--cacert', c.path('ca.crt')], url=urls)
    assert bad.ctl('get', 'k', ok=False)[2] == 1
    out = bad.tool('get', 'k', flags=['--cacert', other.path('ca.crt')])[0]
    assert out == '', out


class Member(TlsServer):
    """One of three members with peer TLS. All use certificates from the same directory."""

    def __init__(self, t, certs, i, peers, args):
        c = certs
        super().__init__(t, c, *args, name=f'm{i}')
        self.peers, self.i = peers, i
        self.args += ['--peer-cert-file', c.path('server.crt'), '--peer-key-file', c.path('server.key'),
                      '--peer-client-cert-auth', '--peer-trusted-ca-file', str(t.dir / 'peer-ca.crt')]

    def command(self):
        own = f'https://127.0.0.1:{self.peers[self.i]}'
        cluster = ','.join(f'm{k}=https://127.0.0.1:{p}' for k, p in enumerate(self.peers))
        return [self.binary, '--name', self.name, '--data-dir', str(self.data_dir),
                '--listen-client-urls', self.url, '--advertise-client-urls', self.url,
                '--listen-peer-urls', own, '--initial-advertise-peer-urls', own,
                '--initial-cluster', cluster, *self.args]


def start_three(t, c, *args):
    shutil.copy(c.path('ca.crt'), t.dir / 'peer-ca.crt')
    peers = [free_port() for _ in range(3)]
    members = [Member(t, c, i, peers, args).start(wait=False) for i in range(3)]
    for m in members:
        m.wait_ready()
    return members


def assert_all_have(members, key, value):
    for m in members:
        assert m.tool('get', key)[0] == f'{key}\n{value}\n'


def test_peer_certificate_rotation(t):
    """The peer certificate and then the peer CA are rotated while a client writes. A change that would disconnect
    the peers is rejected.
    """
    c = certs_of(t)
    members = start_three(t, c)
    members[0].tool('put', 'k', '0')
    assert_all_have(members, 'k', '0')
    stop, errors = threading.Event(), []
    urls = ','.join(m.url for m in members)

    def write():
        while not stop.is_set():
            _, err, rc = members[0].tool('put', 'k', 'v', url=urls, ok=False)
            if rc != 0:
                errors.append(err)

    writer = threading.Thread(target=write)
    writer.start()
    done = 'reloaded TLS files; new connections use them'
    c.server('next')
    shutil.copy(c.path('next.key'), c.path('server.key'))
    shutil.copy(c.path('next.crt'), c.path('server.crt'))
    for m in members:
        for endpoint in ('client', 'peer', 'outgoing peer'):
            m.wait_line(done, f'"endpoint": "{endpoint}"')
    new = Certs(t, 'new')
    old_ca, new_ca = (pathlib.Path(x.path('ca.crt')).read_text() for x in (c, new))
    (t.dir / 'peer-ca.crt').write_text(new_ca)
    for m in members:
        m.wait_line('failed to reload TLS files; keeping the current ones', 'do not verify the certificate')
    (t.dir / 'peer-ca.crt').write_text(old_ca + new_ca)
    for m in members:
        m.wait_line(done, '"endpoint": "outgoing peer"', 2)
    stop.set()
    writer.join()
    assert not errors, errors[0]
    for m in members:
        assert not m.lines('rejected connection on peer endpoint'), m.log()[-2000:]
    members[0].tool('put', 'k', '1', url=urls)
    assert_all_have(members, 'k', '1')
    members[1].stop()
    members[1].start()
    members[0].tool('put', 'k', '2', url=urls)
    assert_all_have(members, 'k', '2')


def test_peers_named_by_dns(t):
    """If the dialer's certificate has only DNS names, the listener resolves them."""
    c = certs_of(t).cert('named', 'm', 'DNS:localhost')
    members = start_three(t, c, '--peer-client-cert-file', c.path('named.crt'), '--peer-client-key-file',
                    c.path('named.key'), '--peer-cert-allowed-hostname', 'localhost')
    members[0].tool('put', 'k', 'v')
    assert_all_have(members, 'k', 'v')


def test_a_rejected_peer_certificate_is_explained_to_the_dialer(t):
    """The listener checks the certificate's address after the handshake and closes without a TLS alert."""
    c = certs_of(t).cert('far', 'far', 'IP:10.9.9.9')
    shutil.copy(c.path('ca.crt'), t.dir / 'peer-ca.crt')
    peers = [free_port() for _ in range(3)]
    inactive = 'peer became inactive (message send to peer failed)'
    listener = Member(t, c, 0, peers, []).start(wait=False)
    listener.wait_line(inactive)
    dialer = Member(t, c, 1, peers, ['--peer-client-cert-file', c.path('far.crt'),
                                     '--peer-client-key-file', c.path('far.key')]).start(wait=False)
    dialer.wait_line(inactive, 'may have rejected the peer certificate')
    listener.wait_line('rejected connection on peer endpoint', count=10)
    assert 'input ends too early' not in dialer.log(), dialer.log()[-3000:]


def test_the_prober_explains_a_closed_connection(t):
    """The prober logs only while the peer is active, so this peer accepts Raft messages."""
    class Peer(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path != '/raft/probing':
                self.send_error(404)

        def do_POST(self):
            self.rfile.read(int(self.headers['Content-Length']))
            self.send_response(204)
            self.end_headers()

    c = certs_of(t)
    peers = [free_port() for _ in range(3)]
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(c.path('server.crt'), c.path('server.key'))
    shutil.copy(c.path('ca.crt'), t.dir / 'peer-ca.crt')
    with http.server.ThreadingHTTPServer(('127.0.0.1', peers[0]), Peer) as peer:
        peer.socket = tls.wrap_socket(peer.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=peer.serve_forever, daemon=True).start()
        try:
            line = Member(t, c, 1, peers, []).start(wait=False).wait_line('prober detected unhealthy status')[0]
        finally:
            peer.shutdown()
    assert 'input ends too early' not in line['error'], line  # a busy machine may report a timeout


def test_untrusted_peers_are_rejected(t):
    """A certificate for the wrong address, another CA and plaintext are all rejected and logged."""
    c = certs_of(t).cert('far', 'far', 'IP:10.9.9.9')
    other = Certs(t, 'other').cert('client', 'mallory')
    members = start_three(t, c)
    message = 'rejected connection on peer endpoint'
    m = members[0]

    def dial(x, plain=False):
        with socket.create_connection(('127.0.0.1', m.peers[0]), HANG_S) as k:
            try:
                if not plain:
                    k = x.wrap_socket(k, server_hostname='127.0.0.1')
                k.sendall(b'GET /version HTTP/1.1\r\nHost: x\r\n\r\n')
                return k.recv(1000)
            except OSError:
                return b''

    assert b'etcdserver' in dial(context(c, 'client'))
    assert dial(context(c, 'far')) == b''
    line = m.wait_line(message, 'x509: certificate is valid for 10.9.9.9, not 127.0.0.1')[0]
    assert line['ip-addresses'] == ['10.9.9.9'], line
    x = context(c)
    x.load_cert_chain(other.path('client.crt'), other.path('client.key'))
    assert dial(x) == b''
    m.wait_line(message, 'x509: certificate signed by unknown authority')
    assert dial(context(c)) == b''
    m.wait_line(message, "tls: client didn't provide a certificate")
    assert dial(None, plain=True) == b''
    m.wait_line(message, 'tls: first record does not look like a TLS handshake')


INVALID_STARTS = (
    ([], 'discovery failed',
     'TLS key/cert (--cert-file, --key-file) must be provided for client url {url} with HTTPS scheme'),
    (['--cert-file', '{server.crt}'], 'listener failed',
     'KeyFile and CertFile must both be present[key: , cert: {server.crt}]'),
    (['--cert-file', '/x/no', '--key-file', '{server.key}'], 'listener failed',
     'open /x/no: no such file or directory'),
    (['--cert-file', '{server.crt}', '--key-file', '{client.key}'], 'listener failed',
     'tls: private key does not match public key'),
    (['--cert-file', '{ca.srl}', '--key-file', '{client.key}'], 'listener failed',
     'tls: failed to find any PEM data in certificate input'),
    (['--cert-file', '{server.crt}', '--key-file', '{ca.srl}'], 'listener failed',
     'tls: failed to find any PEM data in key input'),
    (['+', '--trusted-ca-file', '/x/ca'], 'listener failed', 'open /x/ca: no such file or directory'),
    (['+', '--cipher-suites', 'bogus'], 'discovery failed', 'unexpected TLS cipher suite "bogus"'),
    (['+', '--cipher-suites', 'TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384'], 'listener failed',
     'http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least '
     'one of TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 or TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256)'),
    (['+', '--client-cert-file', '{client.crt}'], 'listener failed',
     'ClientKeyFile and ClientCertFile must both be present or both absent: key: , cert: {client.crt}]'),
    (['--auto-tls', '--self-signed-cert-validity', '0'], 'failed to get client self-signed certs',
     'selfSignedCertValidity is invalid,it should be greater than 0'),
)


def test_invalid_tls_settings_fail_startup(t):
    """Startup fails with etcd's last log line and leaves the data directory empty."""
    c = certs_of(t)
    names = {n: c.path(n) for n in ('server.crt', 'server.key', 'client.crt', 'client.key', 'ca.srl')}

    def fill(text, url):
        for n, path in names.items():
            text = text.replace('{' + n + '}', path)
        return text.replace('{url}', url)

    for i, (flags, msg, error) in enumerate(INVALID_STARTS):
        s = TlsServer(t, c, name=f's{i}')
        s.binary = str(t.bin('etcd'))
        pair = ['--cert-file', c.path('server.crt'), '--key-file', c.path('server.key')]
        s.args = [fill(f, s.url) for f in (flags if flags[:1] != ['+'] else pair + flags[1:])]
        s.start(wait=False)
        assert s.process.wait(HANG_S) == 1, (s.args, s.log())
        last = json.loads(s.log().splitlines()[-1])
        assert (last['level'], last['msg'], last['error']) == ('fatal', msg, fill(error, s.url)), last
        assert not (s.data_dir / 'member').exists(), s.args
