"""Tests `gateway start` and `grpc-proxy start` (cli.md 1.10, 1.11): forwarding to a cluster, member failures and
usage errors. Also repeats the scenarios of lib/watch_scenarios.py through the proxy.
"""
import json
import re
import socket
import subprocess
import threading
import time

import pytest

import watch_scenarios
from api import KV
from cairn_test import HANG_S, Server, free_port, until
from cluster import Cluster
from grpc_client import Client
from http_raw import request
from proxy import READY, Proxy
from watch_stream import WatchStream, short


def run_basic_commands(front, t):
    """Runs typical client commands through the proxy."""
    front.ctl('put', 'a', '1')
    assert front.ctl('get', 'a')[0] == 'a\n1\n'
    assert front.ctl('txn', input='val("a") = "1"\n\nput a 2\nget a\n\n\n')[0].startswith('SUCCESS')
    lease = front.json('lease', 'grant', '100')['ID']
    front.ctl('put', '--lease', f'{lease:x}', 'leased', 'x')
    assert 'keepalived with TTL(100)' in front.ctl('lease', 'keep-alive', '--once', f'{lease:x}')[0]
    assert 'attached keys([leased])' in front.ctl('lease', 'timetolive', '--keys', f'{lease:x}')[0]
    front.ctl('lease', 'revoke', f'{lease:x}')
    assert front.ctl('get', 'leased')[0] == ''
    assert front.ctl('lock', 'l', 'echo', 'held')[0] == 'held\n'
    big = 'x' * 1000000
    for i in range(4):
        front.ctl('put', f'big{i}', input=big)
    assert len(front.ctl('get', '--prefix', 'big', '--print-value-only')[0]) == 4 * (len(big) + 1)
    snap = t.dir / f'{front.port}.snap'
    front.ctl('snapshot', 'save', str(snap))
    assert snap.stat().st_size > 4 * len(big)
    r = front.ctl('get', 'a', '--rev', '1000000', ok=False)
    assert r[1].splitlines()[0] == 'Error: etcdserver: mvcc: required revision is a future revision' and r[2] == 1, r


def check_member_failures(t, kind, *args):
    """Kills the members one after another. A watch through the proxy must continue without missing events."""
    c = Cluster(t, size=3).start()
    front = Proxy(t, kind, ','.join(m.endpoint for m in c.members), *args)
    run_basic_commands(front, t)
    watch = subprocess.Popen([str(t.bin('cairnctl')), '--endpoints', front.url, 'watch', 'w'],
                             stdout=subprocess.PIPE, text=True)
    t.processes.append(watch)
    lines = []
    threading.Thread(target=lambda: lines.extend(iter(watch.stdout.readline, '')), daemon=True).start()
    number = 0
    until('the first event', lambda: front.ctl('put', 'w', 'first') and lines)
    for m in c.members:
        m.kill()
        for _ in range(5):  # a write may be lost with its member, and the proxy does not resend it
            number += 1
            until('a put succeeds', lambda: front.ctl('put', 'w', str(number), ok=False)[2] == 0)
        until('the event', lambda: f'{number}\n' in lines)
        m.start()
        c.wait()
    values = [int(v) for v in lines[2::3] if v != 'first\n']
    assert values == sorted(values) and set(values) == set(range(1, number + 1)), values
    front.stop()
    watch.kill()


def test_gateway(t):
    check_member_failures(t, 'gateway', '--retry-delay', '100ms')


def test_proxy(t):
    check_member_failures(t, 'grpc-proxy')


def test_gateway_skips_dead_endpoints(t):
    s = t.server().start()
    dead = f'127.0.0.1:{free_port()}'
    g = Proxy(t, 'gateway', f'http://{dead},{s.endpoint}', '--retry-delay', '50ms')
    assert f'"endpoints":["{dead}","{s.endpoint}"]' in g.log()
    for _ in range(4):
        g.ctl('put', 'a', 'b')
    assert g.log().count('deactivated endpoint') == 1, g.log()
    until('the endpoint stays inactive', lambda: 'failed to activate endpoint (stay inactive for another interval)' in g.log())
    assert f'dial tcp {dead}: connect: connection refused' in g.log()
    g.stop()


def test_gateway_without_descriptors(t):
    """One address that uses all descriptors locks out no other address, and no member is marked as down."""
    s = t.server().start()
    limited = t.dir / 'limited'
    limited.write_text(f'#!/bin/sh\nulimit -n 160\nexec {t.bin("cairn")} "$@"\n')
    limited.chmod(0o755)
    g = Proxy(t, 'gateway', s.endpoint, binary=limited)
    clients = [socket.create_connection(('127.0.0.1', g.port)) for _ in range(120)]
    time.sleep(0.5)
    for _ in range(20):
        other = socket.create_connection(('127.0.0.1', g.port), HANG_S / 4, source_address=('127.0.0.2', 0))
        clients.append(other)
        other.sendall(b'GET /version HTTP/1.1\r\nHost: x\r\n\r\n')
        assert other.recv(12) == b'HTTP/1.1 200'
    assert 'deactivated' not in g.log(), g.log()
    for c in clients:
        c.close()
    until('a put succeeds', lambda: g.ctl('put', 'a', 'b', ok=False)[2] == 0)
    g.stop()


ERRORS = [  # (arguments, expected stdout, text in stderr)
    (['gateway', 'start', '--endpoints', 'bogus'], 'error parsing endpoint "bogus"', 'Running: '),
    (['gateway', 'start', '--endpoints', ''], 'no endpoints found\n', ''),
    (['gateway', 'start', '--listen-addr', 'bogus'], 'failed to validate listen address: bogus\n', ''),
    (['gateway', 'start', '--listen-addr', ':2379'], 'failed to resolve listen host: \n', ''),
    (['gateway', 'start', '--listen-addr', '127.0.0.1:2379'], 'SRV or endpoint (127.0.0.1:2379->127.0.0.1:2379) should '
     'not resolve to the gateway listen addr (127.0.0.1:2379)\n', ''),
    (['gateway', 'start', '--bogus'], '', 'Error: unknown flag: --bogus\nUsage:\n  cairn gateway start [flags]\n'),
    (['grpc-proxy', 'start', '--resolver-prefix', 'x'], '', 'invalid resolver-ttl 0\n'),
    (['grpc-proxy', 'start', '--resolver-ttl', '5'], '', 'invalid resolver-prefix ""\n'),
    (['grpc-proxy', 'start', '--resolver-ttl', '5', '--resolver-prefix', 'x', '--advertise-client-url', ''], '',
     'invalid advertise-client-url ""\n'),
    (['grpc-proxy', 'start', '--auto-tls', '--self-signed-cert-validity', '0'], '',
     'selfSignedCertValidity is invalid,it should be greater than 0\n'),
    (['grpc-proxy', 'start', '--tls-min-version', 'X'], '', 'tls-min-version is invalid: unexpected TLS version "X" '
     '(must be one of: TLS1.2, TLS1.3)\n'),
    (['grpc-proxy', 'start', '--tls-min-version', 'TLS1.3', '--tls-max-version', 'TLS1.2'], '',
     'min version (TLS1.3) is greater than max version (TLS1.2)\n'),
    (['grpc-proxy', 'start', '--tls-min-version', 'TLS1.3', '--listen-cipher-suites', 'X'], '',
     'cipher suites cannot be configured when only TLS1.3 is enabled\n'),
    (['grpc-proxy', 'start', '--max-concurrent-streams', '4294967296'], '', 'Error: invalid argument "4294967296" for '
     '"--max-concurrent-streams" flag: strconv.ParseUint: parsing "4294967296": value out of range\n'),
    (['grpc-proxy', 'start', '--experimental-leasing-prefix', 'x'], '',
     '--experimental-leasing-prefix is not supported by this release: '),
]


def test_errors(t):
    for args, out, err in ERRORS:
        r = t.run([str(t.bin('cairn')), *args], ok=False)
        assert r[2] == 1 and r[0] == out and err in r[1], (args, r)
    r = t.run([str(t.bin('cairn')), 'gateway', 'start', '--bogus'], ok=False)
    assert r[1].endswith('\n\nunknown flag: --bogus'), r[1][-100:]
    for kind in READY:
        r = t.run([str(t.bin('cairn')), kind])
        assert f'  cairn {kind} [command]\n' in r[0] and r[1] == '', r


def test_port_in_use(t):
    s = t.server().start()
    for kind in READY:
        r = t.run([str(t.bin('cairn')), kind, 'start', '--listen-addr', s.endpoint], ok=False)
        assert r[2] == 1 and r[1].endswith(f'listen tcp {s.endpoint}: bind: address already in use\n'), r


def test_member_list_returns_proxies(t):
    s = t.server().start()
    alone = Proxy(t, 'grpc-proxy', s.endpoint)
    assert [m['clientURLs'] for m in alone.json('member', 'list')['members']] == [[alone.address]]
    group = ['--resolver-prefix', 'proxies', '--resolver-ttl', '4']
    first = Proxy(t, 'grpc-proxy', s.endpoint, *group)
    second = Proxy(t, 'grpc-proxy', s.endpoint, *group)

    def listed():
        return sorted(m['clientURLs'][0] for m in second.json('member', 'list').get('members', []))

    until('both proxies are listed', lambda: listed() == sorted([first.address, second.address]))
    time.sleep(5)  # longer than the lease TTL, so it must be renewed
    assert listed() == sorted([first.address, second.address])
    record = json.loads(s.ctl('get', f'proxies/{first.address}', '--print-value-only')[0])
    assert record['Addr'] == first.address and 'name' in json.loads(record['Metadata']), record
    first.stop()
    until('one proxy is listed', lambda: listed() == [second.address])


def test_http_endpoints(t):
    s = t.server().start()
    metrics_port = free_port()
    p = Proxy(t, 'grpc-proxy', s.endpoint, '--metrics-addr', f'http://127.0.0.1:{metrics_port}')
    for port in (p.port, metrics_port):
        assert 'etcd_server_version{server_version=' in request(port, 'GET', '/metrics').text
        assert request(port, 'GET', '/health').text == '{"health":"true","reason":""}'
        assert request(port, 'GET', '/proxy/health').text == '{"health":"true","reason":""}'
        assert 'etcd_grpc_proxy_watchers_coalescing_total 0' in request(port, 'GET', '/proxy/metrics').text
        a = request(port, 'GET', '/version')
        assert (a.status, a.text) == (404, '404 page not found\n'), a
    s.kill()
    a = request(p.port, 'GET', '/health')
    assert a.status == 503 and a.text.startswith('{"health":"false","reason":"GET ERROR:'), a
    assert request(p.port, 'GET', '/metrics').status == 500


def test_namespace(t):
    s = t.server().start()
    p = Proxy(t, 'grpc-proxy', s.endpoint, '--namespace', 'ns/')
    s.ctl('put', 'outside', '1')
    s.ctl('put', 'ns0', 'just behind')
    w = WatchStream(p.port)
    w.create(b'\0', b'\0', prev_kv=True)
    assert w.read().created
    run_basic_commands(p, t)
    keys = p.ctl('get', '', '--prefix', '--keys-only')[0].split()
    assert keys == ['a', 'big0', 'big1', 'big2', 'big3'], keys
    assert s.ctl('get', '', '--prefix', '--keys-only')[0].split() == [f'ns/{k}' for k in keys] + ['ns0', 'outside']
    got = [short(e) for e in [*w.read().events, *w.read().events]]
    assert got == ['PUT a=1@4', 'PUT a=2@5 (was 1@4)'], got
    assert p.ctl('del', '', '--prefix')[0] == '5\n'
    assert s.ctl('get', '', '--prefix', '--keys-only')[0].split() == ['ns0', 'outside']


def watchers(s):
    metrics = request(s.client_port, 'GET', '/metrics').text
    return int(float(re.search(r'^etcd_debugging_mvcc_watcher_total (\S+)$', metrics, re.M).group(1)))


def test_watches_are_shared(t):
    s = t.server().start()
    p = Proxy(t, 'grpc-proxy', s.endpoint)
    s.ctl('put', 'k', '0')
    streams = [WatchStream(p.port) for _ in range(50)]
    for i, w in enumerate(streams):
        w.create(b'k', b'l', start_revision=0 if i % 2 else 2)
    for w in streams:
        assert w.read().created
    s.ctl('put', 'k', '1')
    for i, w in enumerate(streams):
        got = []
        while not got or got[-1] != 'PUT k=1@3':
            got += [short(e) for e in w.read().events]
        assert got == (['PUT k=1@3'] if i % 2 else ['PUT k=0@2', 'PUT k=1@3']), got
    until('one watcher', lambda: watchers(s) == 1)  # the cluster sees one coalesced watch
    metrics = request(p.port, 'GET', '/proxy/metrics').text
    assert 'etcd_grpc_proxy_watchers_coalescing_total 49\n' in metrics
    for w in streams:
        w.close()
    until('no watcher', lambda: watchers(s) == 0)


def test_a_slow_client_costs_the_others_nothing(t):
    s = t.server().start()
    p = Proxy(t, 'grpc-proxy', s.endpoint)
    slow, quick = WatchStream(p.port, window=65535), WatchStream(p.port)
    for w in (slow, quick):
        w.create(b'k')
        assert w.read().created
    count, value = 60, 'v' * 100000
    for _ in range(count):
        s.ctl('put', 'k', input=value)
    for w in (quick, slow):  # 6 MB exceeds the proxy's buffer for one client
        revs = []
        while len(revs) < count:
            revs += [e.kv.mod_revision for e in w.read().events]
        assert revs == list(range(2, count + 2)), revs


def test_require_leader_watch_ends_without_a_leader(t):
    c = Cluster(t, size=3).start()
    p = Proxy(t, 'grpc-proxy', c.members[0].endpoint)
    patient, strict = WatchStream(p.port), WatchStream(p.port, headers=[('hasleader', 'true')])
    for w in (patient, strict):
        w.create(b'k')
        assert w.read().created
    for m in c.members[1:]:
        m.kill()
    strict.wait_end()
    for m in c.members[1:]:
        m.start()
    c.wait()
    c.ctl('put', 'k', '1')
    assert [short(e) for e in patient.read().events] == ['PUT k=1@2']


def test_too_large(t):
    s = t.server().start()
    p = Proxy(t, 'grpc-proxy', s.endpoint)
    assert Client(p.port).outcome(KV + 'Put', key=b'k', value=b'v' * 3000000) == (8, 'trying to send message larger than max (3000008 vs. 1572864)')


def test_tls(t):
    c = Cluster(t, size=1, is_tls=True).start()
    certs = c.certs
    nameless = ['--cert', f'{t.dir}/nameless.crt', '--key', f'{t.dir}/nameless.key', '--cacert', f'{certs}/ca.crt']
    subprocess.run(f'openssl ecparam -name prime256v1 -genkey -noout -out {t.dir}/nameless.key && openssl req -new -key '
                   f'{t.dir}/nameless.key -subj /O=proxy -out {t.dir}/n.csr && openssl x509 -req -in {t.dir}/n.csr -CA '
                   f'{certs}/ca.crt -CAkey {certs}/ca.key -CAcreateserial -days 30 -out {t.dir}/nameless.crt',
                   shell=True, check=True, capture_output=True)
    client_tls_flags = ['--cert-file', f'{certs}/server.crt', '--key-file', f'{certs}/server.key', '--trusted-ca-file',
                        f'{certs}/ca.crt']
    p = Proxy(t, 'grpc-proxy', c.members[0].url, *nameless, *client_tls_flags, scheme='https://')
    flags = ['--cacert', f'{certs}/ca.crt', '--cert', f'{certs}/client.crt', '--key', f'{certs}/client.key']
    p.ctl('put', 'a', 'b', flags=flags)
    assert p.ctl('get', 'a', flags=flags)[0] == 'a\nb\n'
    assert p.ctl('get', 'a', '--dial-timeout', '1s', '--command-timeout', '1s', flags=flags[:2], ok=False)[2] == 1
    r = t.run([str(t.bin('cairn')), 'grpc-proxy', 'start', '--listen-addr', f'127.0.0.1:{free_port()}', '--endpoints',
               c.members[0].url, *flags], ok=False)
    assert (r[1], r[2]) == (f'cert has non empty Common Name (root): {certs}/client.crt\n', 1), r


def test_endpoints_follow_the_cluster(t):
    c = Cluster(t, size=3).start()
    p = Proxy(t, 'grpc-proxy', c.members[0].endpoint, '--endpoints-auto-sync-interval', '200ms')
    until('all endpoints are logged', lambda: all(m.endpoint in p.log() for m in c.members))
    c.members[0].kill()
    c.wait(c.members[1:])
    until('a put succeeds', lambda: p.ctl('put', 'a', 'b', ok=False)[2] == 0)


class ProxiedServer(Server):
    """A member that clients reach through a grpc-proxy."""

    @property
    def client_port(self):
        return self.front_port

    @client_port.setter
    def client_port(self, port):
        self.member_port, self.front_port, self.front = port, free_port(), None

    @property
    def url(self):
        return f'http://127.0.0.1:{self.member_port}'

    def start(self, wait=True):
        super().start(wait)
        if self.front is None:
            self.front = Proxy(self.t, 'grpc-proxy', f'127.0.0.1:{self.member_port}', port=self.front_port)
        return self


@pytest.mark.nightly
def test_watch_scenarios(t):
    """The proxy gives the same Watch responses as a member."""
    for name in ('live', 'txn_is_one_response', 'ids', 'revisions', 'filters', 'compacted', 'progress', 'fragments',
                 'slow_and_restart'):
        part = t.part(name)
        part.server = lambda *a, part=part, **kw: ProxiedServer(part, *a, **kw)
        getattr(watch_scenarios, f'test_{name}')(part)
