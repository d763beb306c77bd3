"""Tests --discovery-srv of the server and of cairnctl against a test DNS server. Expected messages are those of etcd
3.7.1.
"""
import json
import shutil
import signal
import subprocess

import pytest

from cairn_test import HANG_S, ROOT, Skip, free_port
from name_server import NameServer, private_namespaces
from proxy import Proxy

DOMAIN = 'test.example'
MISSING = 'lookup _{0}._tcp.test.example on 127.0.0.1:53: no such host'
QUERY = 'error querying DNS SRV records for _{0} '
NO_SSL = QUERY.format('etcd-server-ssl') + MISSING.format('etcd-server-ssl')
_names = []


@pytest.fixture(scope='module', autouse=True)
def private_resolver():
    with private_namespaces():
        _names.append(NameServer())
        yield
        _names.clear()


def name_server(**services):
    """Returns the shared DNS server, configured with services such as etcd_client=[('m1', port), ...]. All hosts
    resolve to 127.0.0.1.
    """
    names = _names[0]
    names.queries.clear()
    names.records = {(f'm{i}.{DOMAIN}', 'A'): ['127.0.0.1'] for i in (1, 2, 3)}
    for service, members in services.items():
        key = (f'_{service.replace("_", "-")}._tcp.{DOMAIN}', 'SRV')
        names.records[key] = [(i, 0, port, f'{host}.{DOMAIN}') for i, (host, port) in enumerate(members)]
    return names


def member(t, name, *args, scheme='http'):
    s = t.server(name=name, binary=t.bin('etcd'))  # the tests expect etcd's messages
    command = s.command()
    at = command.index('--initial-cluster')
    del command[at:at + 2]
    s.command = lambda: [*command, '--discovery-srv', DOMAIN, '--initial-advertise-peer-urls',
                         f'{scheme}://{name}.{DOMAIN}:{s.peer_port}', *args]
    return s


def rows(s, msg):
    """Returns the log records with this message, without timestamp and caller."""
    all_rows = (json.loads(x) for x in s.log().splitlines())
    return [{k: v for k, v in x.items() if k not in ('ts', 'caller', 'msg', 'stacktrace')} for x in all_rows if x['msg'] == msg]


def start_fails(s, error):
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1, s.log()
    last = rows(s, 'discovery failed')[-1]
    assert last == {'level': 'fatal', 'error': error}, last


def start_together(servers):
    for s in servers:
        s.start(wait=False)
    for s in servers:
        s.wait_ready()


def test_bootstrap_from_srv_records(t):
    servers = [member(t, f'm{i}') for i in (1, 2, 3)]
    ports = [s.peer_port for s in servers]
    names = name_server(etcd_server=[(s.name, s.peer_port) for s in servers],
                        etcd_client=[(s.name, s.client_port) for s in servers])
    start_together(servers)
    urls = [f'http://m{i + 1}.{DOMAIN}:{port}' for i, port in enumerate(ports)]
    found = [f'0={urls[0]}', f'm2={urls[1]}', f'1={urls[2]}']
    common = {'level': 'info', 'server-name': 'm2', 'discovery-srv': DOMAIN, 'advertise-peer-urls': [urls[1]]}
    assert rows(servers[1], 'get cluster for etcd-server-ssl SRV') == [
        {**common, 'service-scheme': 'https', 'service-name': 'etcd-server-ssl', 'found-cluster': [], 'error': NO_SSL}]
    assert rows(servers[1], 'get cluster for etcd-server SRV') == [
        {**common, 'service-scheme': 'http', 'service-name': 'etcd-server', 'found-cluster': found}]
    assert rows(servers[1], 'failed to resolve during SRV discovery') == [{'level': 'warn', 'error': NO_SSL}]
    assert [x['node'] for x in rows(servers[1], 'got bootstrap from DNS for etcd-server')] == found
    assert rows(servers[1], 'starting an etcd server')[0]['initial-cluster'] == ','.join(sorted(found))
    members = servers[0].json('member', 'list')['members']
    assert sorted((m['name'], m['peerURLs']) for m in members) == [(f'm{i + 1}', [u]) for i, u in enumerate(urls)]

    tool = [str(t.bin('cairnctl')), '--discovery-srv', DOMAIN]
    assert t.run([*tool, 'put', 'a', '1'])[0] == 'OK\n'
    for s in servers:
        assert s.ctl('get', 'a')[0] == 'a\n1\n'

    # An already initialized member sends no SRV query.
    servers[2].kill()
    names.queries.clear()
    servers[2].start()
    assert not [x for x in names.queries if x[1] == 'SRV'], names.queries
    assert servers[2].ctl('get', 'a')[0] == 'a\n1\n'


def test_startup_errors(t):
    both = NO_SSL + '\n' + QUERY.format('etcd-server')
    begin = 'error setting up initial cluster: '
    name_server()
    start_fails(member(t, 'm1'), begin + both + MISSING.format('etcd-server'))
    name_server(etcd_server=[('m2', 1)])
    start_fails(member(t, 'm1'), begin + 'cannot find local etcd member "m1" in SRV records')
    name_server(etcd_server=[('gone', 1)])
    start_fails(member(t, 'm1'), begin + both + 'lookup gone.test.example. on 127.0.0.1:53: no such host')
    name_server(etcd_server=[('m2', 1), ('bad name', 1)])
    start_fails(member(t, 'm1'), begin + both + 'lookup test.example: DNS response contained records which contain '
                'invalid names')
    s = member(t, 'm1')
    name_server(etcd_server_ssl=[('m1', s.peer_port)])
    url = f'//m1.{DOMAIN}:{s.peer_port}'
    start_fails(s, begin + QUERY.format('etcd-server-ssl') + f'bootstrap at https:{url} from DNS for etcd-server-ssl has '
                f'scheme mismatch with expected peer http:{url}\n' + QUERY.format('etcd-server')
                + MISSING.format('etcd-server'))
    name_server()
    lookup_error = 'lookup m9.test.example on 127.0.0.1:53: no such host'
    start_fails(member(t, 'm9'), f'{begin}{lookup_error}\n{lookup_error}')


def test_service_suffix_and_search_domain(t):
    """Uses a service name suffix, and a domain that the resolver's search list completes."""
    s = member(t, 'm1', '--discovery-srv-name', 'blue')
    names = name_server(etcd_server_blue=[('m1', s.peer_port)], etcd_client_ssl_blue=[('m1', s.client_port)],
                        etcd_client_blue=[('m1', s.client_port)])
    s.start()
    tool = [str(t.bin('etcdctl')), '--discovery-srv', DOMAIN]
    _, err, rc = t.run([*tool, 'put', 'a', '1'], ok=False)
    want = ' and '.join(MISSING.format(x) for x in ('etcd-client-ssl', 'etcd-client'))
    assert rc == 1 and err == f'Error: dns lookup errors: {want}\n', err
    names.records['_etcd-client-blue._tcp.short.search.example', 'SRV'] = [(0, 0, s.client_port, f'm1.{DOMAIN}')]
    env = {'ETCDCTL_DISCOVERY_SRV': 'short', 'ETCDCTL_DISCOVERY_SRV_NAME': 'blue'}
    assert t.run([tool[0], 'put', 'a', '1'], env=env)[0] == 'OK\n'


def test_truncated_response_is_retried_over_tcp(t):
    s = member(t, 'm1')
    others = [('m2', port) for port in range(1, 30)]
    name_server(etcd_server=[*others, ('m1', s.peer_port)])
    s.start(wait=False)
    s.until('30 records are logged', lambda: len(rows(s, 'got bootstrap from DNS for etcd-server')) == 30)
    found = rows(s, 'got bootstrap from DNS for etcd-server')
    assert found[-1]['node'] == f'm1=http://m1.{DOMAIN}:{s.peer_port}', found
    assert _names[0].queries.count((f'_etcd-server._tcp.{DOMAIN}', 'SRV')) == 2, _names[0].queries


def certs(t, names):
    if shutil.which('openssl') is None:
        raise Skip('openssl is not installed')
    subprocess.run([str(ROOT / 'tools/setup/certs.sh'), str(t.dir / 'certs'), names], check=True, capture_output=True)
    return t.dir / 'certs'


def test_secure_endpoints(t):
    """Without insecure discovery, the certificate must contain the domain name, and http endpoints are ignored."""
    c = certs(t, f'DNS:{DOMAIN}')
    s = t.server(name='m1')
    secure = s.url.replace('http:', 'https:')
    s.args = ['--listen-client-urls', secure, '--advertise-client-urls', secure, '--cert-file', str(c / 'server.crt'),
              '--key-file', str(c / 'server.key')]
    name_server(etcd_client_ssl=[('m1', s.client_port)], etcd_client=[('m2', s.client_port)])
    s.start(wait=False)
    tool = [str(t.bin('cairnctl')), '--discovery-srv', DOMAIN, '--cacert', str(c / 'ca.crt')]
    # The call waits for the server to come up.
    out, err, _ = t.run([*tool, '--insecure-discovery=false', '--command-timeout', f'{HANG_S}s', 'put', 'a', '1'])
    assert out == 'OK\n' and f'ignoring discovered insecure endpoint "http://m2.{DOMAIN}.:{s.client_port}"\n' in err, err
    _, err, rc = t.run([*tool, '--command-timeout=1s', 'put', 'a', '1'], ok=False)
    assert rc == 1 and f'certificate is valid for localhost, {DOMAIN}, not m' in err, err
    assert s.stop() == -signal.SIGTERM


def test_proxies(t):
    """gateway and grpc-proxy order endpoints by priority. They drop insecure endpoints and then fall back to
    --endpoints.
    """
    s = t.server(name='m1')
    name_server(etcd_client=[('m1', s.client_port), ('m2', free_port())])
    s.start()
    urls = f'"endpoints":["http://m1.{DOMAIN}.:{s.client_port}"'
    for kind in ('gateway', 'grpc-proxy'):
        p = Proxy(t, kind, 'bogus.invalid:1', '--discovery-srv', DOMAIN, '--insecure-discovery')
        assert '"discovered cluster from SRV","srv-server":"test.example",' + urls in p.log(), p.log()
        p.ctl('put', 'a', kind)
        p.stop()
        p = Proxy(t, kind, s.endpoint, '--discovery-srv', DOMAIN)
        assert '"failed to validate discovered endpoints","srv-server":"test.example","endpoints":[],"error":' \
            f'"\\"http://m1.{DOMAIN}.:{s.client_port}\\" is insecure,' in p.log(), p.log()
        assert p.ctl('get', 'a', '--print-value-only')[0] == f'{kind}\n'
        p.stop()
        r = t.run([str(t.bin('cairn')), kind, 'start', '--discovery-srv', 'no.example'], ok=False)
        assert r[2] == 1 and 'dns lookup errors: lookup _etcd-client-ssl._tcp.no.example on 127.0.0.1:53: no such host ' \
            'and lookup _etcd-client._tcp.no.example on 127.0.0.1:53: no such host\n' in r[1], r


def test_secure_gateway(t):
    """The gateway uses a member whose certificate contains the domain name and skips one that is down."""
    c = certs(t, f'DNS:{DOMAIN}')
    s = t.server(name='m1')
    secure = s.url.replace('http:', 'https:')
    s.args = ['--listen-client-urls', secure, '--advertise-client-urls', secure, '--cert-file', str(c / 'server.crt'),
              '--key-file', str(c / 'server.key')]
    dead = free_port()
    name_server(etcd_client_ssl=[('m2', dead), ('m1', s.client_port)])
    s.start(wait=False)
    tls = ['--cacert', str(c / 'ca.crt')]
    t.run([str(t.bin('cairnctl')), '--endpoints', secure, *tls, '--command-timeout', f'{HANG_S}s', 'put', 'a', '1'])
    g = Proxy(t, 'gateway', 'bogus.invalid:1', '--discovery-srv', DOMAIN, '--trusted-ca-file', str(c / 'ca.crt'),
              scheme='https://')
    assert f'failed to dial (dial tcp m2.{DOMAIN}.:{dead}: ' in g.log(), g.log()
    assert f'"ready to proxy client requests","endpoints":["m1.{DOMAIN}.:{s.client_port}"]' in g.log(), g.log()
    assert g.ctl('get', 'a', flags=tls)[0] == 'a\n1\n'
    g.stop()


def test_secure_peers(t):
    """Without a peer CA, peers are verified against the system CAs and must have the domain name."""
    c = certs(t, f'DNS:{DOMAIN}')
    args = ['--peer-cert-file', str(c / 'server.crt'), '--peer-key-file', str(c / 'server.key')]
    servers = [member(t, f'm{i}', *args, scheme='https') for i in (1, 2)]
    for s in servers:
        command = s.command()
        at = command.index('--listen-peer-urls') + 1
        command[at] = command[at].replace('http:', 'https:')
        s.command = lambda command=command: command
        s.env = {'SSL_CERT_FILE': str(c / 'ca.crt')}
    name_server(etcd_server_ssl=[(s.name, s.peer_port) for s in servers])
    start_together(servers)
    assert servers[0].ctl('put', 'a', '1')[0] == 'OK\n' and servers[1].ctl('get', 'a')[0] == 'a\n1\n'
