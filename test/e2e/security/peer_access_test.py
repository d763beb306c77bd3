# SPDX-License-Identifier: Apache-2.0
"""Only members may call /cairn/* on the peer port, and a configuration in which clients pass as peers is reported."""
import contextlib
import http.client
import os
import pathlib
import shutil
import socket
import ssl

import pytest

from cairn_test import HANG_S, until
from cluster import Cluster
from conditions import expect_condition
from http_raw import post
from name_server import private_namespaces

ENDPOINTS = (('GET', '/cairn/records'), ('GET', '/cairn/backup'), ('POST', '/cairn/database'))
WARNING = 'client certificates pass as peer certificates'


class Site:
    """One member whose peer port and client port share ca.crt, unless the arguments override it."""

    def __init__(self, t):
        self.t = t
        self.cluster = Cluster(t, size=1, is_tls=True)
        self.member, self.dir = self.cluster.members[0], self.cluster.certs

    def path(self, name):
        return str(self.dir / name)

    def issue(self, name, ca='ca', extensions=''):
        key, csr, crt, ext = (self.path(f'{name}.{end}') for end in ('key', 'csr', 'crt', 'ext'))
        pathlib.Path(ext).write_text(f'subjectKeyIdentifier=hash\n{extensions}\n')
        self.t.run(['openssl', 'req', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', f'/CN={name}',
                    '-keyout', key, '-out', csr])
        self.t.run(['openssl', 'x509', '-req', '-in', csr, '-CA', self.path(f'{ca}.crt'), '-CAkey', self.path(f'{ca}.key'),
                    '-CAcreateserial', '-extfile', ext, '-out', crt])

    def start(self, *args):
        self.member.args += args
        self.cluster.start()
        self.cluster_id = f'{self.cluster.json("get", "x")["header"]["cluster_id"]:x}'
        return self

    def connect(self, name, port=None):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        if name is not None:
            context.load_cert_chain(self.path(f'{name}.crt'), self.path(f'{name}.key'))
        return http.client.HTTPSConnection('127.0.0.1', port or self.member.peer_port, context=context, timeout=HANG_S)

    def status(self, connection, method, path, **headers):
        """The HTTP status, or None if the handshake is rejected."""
        try:
            connection.request(method, path, headers={'X-Etcd-Cluster-Id': self.cluster_id, **headers})
            response = connection.getresponse()
            response.read()
            return response.status
        except (ssl.SSLError, ConnectionError):
            return None

    def is_member(self, name):
        verdicts = {self.status(self.connect(name), *endpoint) not in (None, 403) for endpoint in ENDPOINTS}
        assert len(verdicts) == 1, f'{name} may call only some endpoints'
        return verdicts.pop()

    def separate_ca(self):
        return ['--peer-cert-file', self.path('peer.crt'), '--peer-key-file', self.path('peer.key'),
                '--peer-trusted-ca-file', self.path('peer-ca.crt')]

    def is_reported(self):
        is_found = 'clients_pass_as_peers' in self.cluster.ctl('doctor', '-w', 'json', ok=False)[0]
        assert WARNING in self.member.log() or not is_found
        return is_found

    def get(self, path):
        """(status, body) of an endpoint of the client port."""
        connection = self.connect('client', self.member.client_port)
        connection.request('GET', path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_shared_ca_requires_a_member_host(t):
    s = Site(t)
    s.member.peer_host = 'm1.cluster.test'
    s.issue('wildcard', extensions='subjectAltName=DNS:*.cluster.test')
    s.issue('app', extensions='subjectAltName=DNS:app.cluster.test,IP:127.0.0.1')
    s.issue('m1.cluster.test')
    s.start('--listen-peer-urls', f'https://127.0.0.1:{s.member.peer_port}', '--peer-skip-client-san-verification')
    assert not s.is_member('client') and not s.is_member('app') and not s.is_member('m1.cluster.test')
    assert 'data transfer' not in s.member.log()
    assert s.is_member('wildcard')
    assert s.status(s.connect('client'), 'GET', '/members') == 200, "etcd's endpoints are unchanged"
    # A caller can register any URL as that of a remote peer. That must not make it a member.
    s.status(s.connect('app'), 'GET', '/raft/stream/message/abc', **{
        'X-Server-From': 'abc', 'X-Server-Version': '3.7.0', 'X-Min-Cluster-Version': '3.0.0', 'X-PeerURLs': 'https://app.cluster.test:1'})
    assert not s.is_member('app')
    expect_condition(s, 'clients_pass_as_peers', ctl=s.cluster.ctl)


def test_transfers_and_rejections_are_logged_but_polls_are_not(t):
    s = Site(t).start()
    assert s.is_member('server')
    for _ in range(10):
        assert not s.is_member('client')
    log = s.member.log().splitlines()
    transfers = [x for x in log if 'data transfer' in x]
    assert len(transfers) == 2 and all('"certificate":"member"' in x and '/cairn/backup' not in x for x in transfers), transfers
    rejections = [x for x in log if 'rejected a request for a member-only endpoint' in x]
    assert 0 < len(rejections) <= 10 and '"certificate":"root"' in rejections[0], rejections


def test_rejected_peer_requests_cannot_flood_the_log(t):
    server = t.server().start()
    cluster_id = f"{server.json('get', 'a')['header']['cluster_id']:x}"
    versions = [('X-Server-Version', '3.7.0'), ('X-Min-Cluster-Version', '3.0.0')]
    ours = [*versions, ('X-Etcd-Cluster-Id', cluster_id)]
    requests = {
        'request cluster ID mismatch': ('/raft', [*versions, ('X-Etcd-Cluster-Id', '1')]),
        'failed version compatibility check': ('/raft', [('X-Server-Version', '2.0.0'), versions[1]]),
        'failed to unmarshal Raft message': ('/raft', ours),
        'failed to receive a snapshot': ('/raft/snapshot', ours),
    }
    for message, (path, headers) in requests.items():
        for _ in range(50):
            assert post(server.peer_port, path, b'\xff', headers).status >= 400
        until(message, lambda: message in server.log())
        assert server.log().count(message) <= 10  # 5 per minute


def test_rejected_connections_cannot_flood_the_log(t):
    s = Site(t).start()
    for _ in range(500):
        with socket.create_connection(('127.0.0.1', s.member.peer_port), HANG_S) as sock:
            sock.sendall(b'GET / HTTP/1.1\r\n\r\n')
            with contextlib.suppress(ConnectionResetError):
                sock.recv(1)
    until('a rejection is logged', lambda: 'rejected connection on peer endpoint' in s.member.log())
    assert s.member.log().count('rejected connection on peer endpoint') <= 200  # 100 per minute


@pytest.mark.parametrize('is_allowed', [False, True])
def test_without_tls_only_the_same_machine_reaches_cairns_endpoints(t, is_allowed):
    with private_namespaces():
        t.run(['ip', 'addr', 'add', '192.0.2.1/32', 'dev', 'lo'])
        s = t.server(args=['--peer-allow-insecure-extensions'] * is_allowed).start()
        def is_rejected(source):
            return t.run(['curl', '-s', '-o', os.devnull, '-w', '%{http_code}', '--interface', source,
                          f'http://127.0.0.1:{s.peer_port}/cairn/backup'])[0] == '403'
        assert (is_rejected('127.0.0.1'), is_rejected('192.0.2.1')) == (False, not is_allowed)


def test_separate_ca(t):
    s = Site(t)
    s.issue('nameless', ca='peer-ca')
    s.start(*s.separate_ca())
    assert s.is_member('peer') and s.is_member('nameless')
    assert s.status(s.connect('client'), 'GET', '/members') is None and not s.is_member('server')
    assert not s.is_reported()


def test_allowed_names(t):
    s = Site(t)
    s.issue('nameless')
    s.start('--peer-cert-allowed-cn', 'member,nameless')
    assert s.is_member('nameless') and not s.is_member('client')
    assert not s.is_reported()


def test_client_ca_issued_by_the_peer_ca(t):
    s = Site(t)
    s.issue('sub', extensions='basicConstraints=critical,CA:TRUE')
    s.issue('client', ca='sub')
    with open(s.path('client.crt'), 'a') as chain:
        chain.write(pathlib.Path(s.path('sub.crt')).read_text())
    s.start('--trusted-ca-file', s.path('sub.crt'))
    assert s.status(s.connect('client'), 'GET', '/members') == 200
    assert not s.is_member('client') and s.is_reported()


def test_peer_port_that_verifies_no_certificate(t):
    s = Site(t).start('--peer-client-cert-auth=false', '--peer-trusted-ca-file=')
    assert not s.is_member(None) and not s.is_member('server')
    assert s.is_reported()


def test_reload_that_adds_the_client_ca_to_the_peer_ca(t):
    s = Site(t)
    s.start(*s.separate_ca())
    both = pathlib.Path(s.path('both.crt'))
    both.write_text(''.join(pathlib.Path(s.path(name)).read_text() for name in ('peer-ca.crt', 'ca.crt')))
    shutil.move(both, s.path('peer-ca.crt'))
    until('the change is reported', s.is_reported)
    assert s.status(s.connect('client'), 'GET', '/members') == 200
    assert not s.is_member('client') and s.is_member('peer')
