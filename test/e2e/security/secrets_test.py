# SPDX-License-Identifier: Apache-2.0
"""Secrets in settings reach neither the log nor an HTTP endpoint, and redirects never leave the server."""
import socket

from api import KV
from cairn_test import HANG_S, free_port
from ctl_config import YAML_WITH_SECRET
from grpc_client import Client

SECRET = 'hunter2/xyzzy'


def assert_hidden(text):
    assert 'hunter2' not in text and 'xyzzy' not in text, text


def test_secrets_of_a_running_member(t):
    cases = [(['--discovery-password', SECRET], {}), ([f'-discovery-password={SECRET}'], {}),
             ([], {'ETCD_DISCOVERY_PASSWORD': SECRET, 'ETCD_ROOT_PASSWORD': SECRET, 'ETCD_DISCOVERY_PASWORD': SECRET,
                   'CAIRN_DISCOVERY_PASSWORD': SECRET, 'ETCD_PROXY_URL': f'http://user:{SECRET}@proxy'})]
    for i, (args, env) in enumerate(cases):
        s = t.server(name=f's{i}', args=[*args, '--enable-pprof'], binary=t.bin(('cairn', 'etcd')[i % 2]))
        s.env = env
        s.start()
        for path in ('/debug/vars', '/debug/pprof/cmdline'):
            status, body = s.get(path)
            assert status == 200 and '--enable-pprof' in body, body
            assert_hidden(body)
        s.stop()
        assert '[redacted]' in s.log(), s.log()
        assert_hidden(s.log())


def test_secrets_in_settings_that_are_rejected(t):
    for i, url in enumerate((f's3://key:{SECRET}@bucket/name', f's3://bucket/name?secret_key={SECRET}',
                             f's3://bucket/name?endpoint=https://key:{SECRET}@host')):
        for args, env in ((['--backup-to', url], {}), ([], {'ETCD_BACKUP_TO': url})):
            s = t.server(name=f's{i}', args=args)
            s.env = env
            assert s.start(wait=False).process.wait(HANG_S) == 1, s.log()
            assert_hidden(s.log())


def test_secrets_in_the_wrong_place(t):
    for i, (name, value) in enumerate((('backup-to', 's3://key:hunter2,xyzzy@bucket'), ('backup-to', 's3://key:hunter2 xyzzy@bucket'),
                                       ('discovery-endpoints', 'u:hunter2,xyzzy@127.0.0.1:1'), ('discovery-user', f'root:{SECRET}'))):
        for j, (args, env) in enumerate((([f'--{name}={value}'], {}), ([f'--{name}', value], {}),
                                         ([], {'ETCD_' + name.upper().replace('-', '_'): value}))):
            s = t.server(name=f's{i}{j}', args=args)
            s.env = env
            if name == 'discovery-endpoints':
                command = s.command()
                at = command.index('--initial-cluster')
                s.command = lambda c=command[:at] + command[at + 2:]: [*c, '--discovery-token=t']
            if name == 'discovery-user':
                assert_hidden(s.start().get('/debug/vars')[1])
                s.stop()
            else:
                assert s.start(wait=False).process.wait(HANG_S) == 1, s.log()
            assert name != 'discovery-endpoints' or 'contains credentials' in s.log(), s.log()
            assert_hidden(s.log())


def test_secrets_in_a_malformed_configuration_file(t):
    """A file that parses reaches the warning about unknown keys. The invalid interval then ends the member."""
    for name in ('cairn', 'etcd'):
        for text in YAML_WITH_SECRET:
            invalid = f'{{heartbeat-interval: 0, {text[1:]}' if text[0] == '{' else f'heartbeat-interval: 0\n{text}'
            (t.dir / 'config.yaml').write_text(invalid)
            out, err, rc = t.run([str(t.bin(name)), '--config-file=config.yaml'], ok=False)
            assert rc == 1, (text, err)
            assert_hidden(out + err)


def get(port, target):
    """Sends the request target unmodified. Returns (Location header, body)."""
    with socket.create_connection(('127.0.0.1', port), HANG_S) as c:
        c.sendall(f'GET {target} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n'.encode())
        head, _, body = c.makefile('rb').read().decode().partition('\r\n\r\n')
    return next((x.split(': ', 1)[1] for x in head.split('\r\n') if x.startswith('Location')), None), body


def test_redirects(t):
    metrics = free_port()
    s = t.server(args=['--listen-metrics-urls', f'http://127.0.0.1:{metrics}']).start()
    for port in (s.client_port, metrics):
        for target, want in (('/\\evil.example//', '/%5Cevil.example/'), ('/a/../\\evil.example', '/%5Cevil.example'),
                             ('//evil.example', '/evil.example'), ('//a%20b?c=%41', '/a%20b?c=%41')):
            assert get(port, target)[0] == want, (target, get(port, target))
        assert get(port, '/\t/evil.example//')[0] in (None, '/%09/evil.example/')
        assert get(port, '//x?"><script>&\'')[1] == '<a href="/x?%22%3E%3Cscript%3E&amp;&#39;">Temporary Redirect</a>.\n\n'


def test_plain_http2_serves_only_what_the_port_is_for(t):
    http, metrics = free_port(), free_port()
    s = t.server(args=[f'--listen-metrics-urls=http://127.0.0.1:{metrics}']).start()
    def health(port):
        return t.run(['curl', '-s', '--http2-prior-knowledge', f'http://127.0.0.1:{port}/health'], ok=False)[0]
    assert '"health":"true"' in health(s.client_port) and '"health":"true"' in health(metrics)
    s.stop()
    s.args.append(f'--listen-client-http-urls=http://127.0.0.1:{http}')
    s.start(wait=False).until('the HTTP port', lambda: '"health":"true"' in health(http))
    assert 'health' not in health(s.client_port)
    assert [Client(port).outcome(KV + 'Range', key=b'k')[0] == 0 for port in (s.client_port, http, metrics)] == [True, False, False]


def test_metrics_port_serves_no_data(t):
    metrics = free_port()
    s = t.server(args=['--listen-metrics-urls', f'http://127.0.0.1:{metrics}', '--enable-pprof']).start()
    s.ctl('put', f'/{SECRET}', SECRET)
    assert_hidden(get(metrics, '/metrics')[1])
    for path in ('/v3/kv/range', '/console/history', '/debug/vars', '/debug/pprof/cmdline'):
        assert get(metrics, path)[1] == '404 page not found\n', path
