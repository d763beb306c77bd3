# SPDX-License-Identifier: Apache-2.0
"""Tests that a page from another origin cannot use the credentials that a browser adds by itself."""
import h2raw
from cairn_test import ROOT, free_port
from h2raw import tls_context
from http_raw import post, request
from proxy import Proxy

NAMED, FOREIGN = 'https://app.example:8443', 'https://evil.example'
DELETE = '/v3/kv/deleterange', {'key': 'YQ=='}


class Member:
    """A member with the key "a", whose `port` and `metrics` require a client certificate."""

    def __init__(self, t, *args):
        self.certs, self.port, self.metrics = t.dir / 'certs', free_port(), free_port()
        t.run([str(ROOT / 'tools/setup/certs.sh'), str(self.certs)])
        self.tls_args = [f'--cert-file={self.certs}/server.crt', f'--key-file={self.certs}/server.key',
                         f'--trusted-ca-file={self.certs}/ca.crt']
        s = self.server = t.server(args=[*self.tls_args, '--client-cert-auth', *args])
        s.args += [f'--listen-client-urls={s.url},https://127.0.0.1:{self.port}',
                   f'--listen-metrics-urls=https://127.0.0.1:{self.metrics}']
        s.start().ctl('put', 'a', 'b')
        self.context = tls_context(self.certs)
        self.context.set_alpn_protocols(['http/1.1'])

    def status(self, origin, method='POST', path=DELETE[0], port=None):
        headers = [('Content-Type', 'text/plain')] + ([] if origin is None else [('Origin', origin)])
        body = b'{"key":"YQ=="}' if method == 'POST' else b''
        return request(port or self.port, method, path, body, headers, context=self.context).status

    def grpc_delete(self, origin, port=None):
        peer = h2raw.Peer(port or self.port, wrap=tls_context(self.certs).wrap_socket,
                          headers=[('origin', origin)])
        for _ in range(2):  # the second call could reuse the cached headers
            peer.answer(peer.call(b'\x0a\x01a', '/etcdserverpb.KV/DeleteRange'))

    def has_key(self):
        return self.server.json('get', 'a').get('count') == 1


def h2_post(port, context, *headers):
    peer = h2raw.Peer(port, wrap=context.wrap_socket)
    stream = peer.open(headers=h2raw.block((':method', 'POST'), (':scheme', 'https'), (':path', DELETE[0]),
                                           (':authority', 'localhost'), ('content-type', 'text/plain'), *headers))
    peer.send(h2raw.frame(h2raw.DATA, h2raw.END_STREAM, stream, b'{"key":"YQ=="}'))
    return peer.answer(stream)[1]


def test_client_certificate(t):
    m = Member(t)
    own = f'https://127.0.0.1:{m.port}'
    for origin in (FOREIGN, NAMED, 'null', '*', '', own + '0', own.replace('https', 'http'), m.server.url):
        assert m.status(origin) == 403, origin
        m.grpc_delete(origin)
    for method, path in (('GET', '/debug/vars'), ('OPTIONS', DELETE[0]), ('POST', '/v3beta/kv/deleterange')):
        assert m.status(FOREIGN, method, path) == 403
    assert m.status(FOREIGN, 'GET', '/metrics', m.metrics) == 403
    assert b'another origin' in h2_post(m.port, tls_context(m.certs), ('origin', FOREIGN))
    assert m.has_key()
    assert [m.status(origin) for origin in (None, own)] == [200, 200]
    assert post(m.server.client_port, *DELETE, [('Origin', FOREIGN)]).status == 200  # no credentials, as in etcd


def test_named_origin(t):
    m = Member(t, f'--cors={NAMED}')
    assert m.status(FOREIGN) == 403 and m.has_key()
    m.grpc_delete(NAMED)
    assert not m.has_key()
    assert m.status(NAMED) == 200


def test_cookie(t):
    certs, port = t.dir / 'certs', free_port()
    t.run([str(ROOT / 'tools/setup/certs.sh'), str(certs)])
    s = t.server(args=[f'--cert-file={certs}/server.crt', f'--key-file={certs}/server.key', f'--cors={NAMED}'])
    s.args += [f'--listen-client-urls={s.url},https://127.0.0.1:{port}']
    s.start()
    for origin, cookie, status in ((FOREIGN, 'a=1; token=x', 403), ('null', 'token=x', 403), (FOREIGN, 'a=1', 200),
                                   (NAMED, 'token=x', 200), (s.url, 'token=x', 200)):
        assert post(s.client_port, *DELETE, [('Origin', origin), ('Cookie', cookie)]).status == status, origin
    assert b'another origin' in h2_post(port, tls_context(), ('origin', FOREIGN), ('cookie', 'a=1'), ('cookie', 'token=x'))


def test_proxies(t):
    m = Member(t)
    proxy = Proxy(t, 'grpc-proxy', m.server.endpoint, *m.tls_args)
    assert m.status(FOREIGN, 'GET', '/metrics', proxy.port) == 403
    assert m.status(None, 'GET', '/metrics', proxy.port) == 200
    m.grpc_delete(FOREIGN, proxy.port)
    gateway = Proxy(t, 'gateway', f'127.0.0.1:{m.port}')
    assert m.status(FOREIGN, port=gateway.port) == 403 and m.has_key()
    assert m.status(f'https://127.0.0.1:{gateway.port}', port=gateway.port) == 200


def test_advice_of_a_proxy_works(t):
    """The proxy has no --cors, so its error must send the caller to a member."""
    m = Member(t, f'--cors={NAMED}')
    proxy = Proxy(t, 'grpc-proxy', m.server.endpoint, *m.tls_args)
    r = request(proxy.port, 'GET', '/metrics', b'', [('Origin', NAMED)], context=m.context)
    assert r.status == 403 and b'Omit the Origin header, or call the client port of a member whose --cors' in r.body
    assert m.status(None, 'GET', '/metrics', proxy.port) == 200 and m.status(NAMED, 'GET', '/metrics') == 200


def test_peer_port(t):
    """With a shared CA, the peer port accepts the browser's certificate too."""
    certs, port = t.dir / 'certs', free_port()
    m = Member(t, f'--peer-cert-file={certs}/server.crt', f'--peer-key-file={certs}/server.key',
               f'--peer-trusted-ca-file={certs}/ca.crt', '--peer-client-cert-auth', f'--listen-peer-urls=https://127.0.0.1:{port}')
    assert m.status(FOREIGN, 'GET', '/members', port) == 403
    assert m.status(None, 'GET', '/members', port) == 200
