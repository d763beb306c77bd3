# SPDX-License-Identifier: Apache-2.0
"""Tests the expiry metrics of certificates, CAs and CRLs, and what `doctor` derives from them.

test/unit/tls/validity_test.c covers CA bundles, and contrib/prometheus/alerts_certificates_test.yml the alerts.
"""
import json
import pathlib
import re
import subprocess
import time
import urllib.request

from cairn_test import HANG_S, free_port, until
from tls_server import Certs, TlsServer

DAY_S = 86400


def days_of(url, metric='expiry'):
    """Returns {'ROLE KIND POSITION': days from now}, or {} if nothing listens."""
    try:
        with urllib.request.urlopen(url, timeout=HANG_S) as r:
            text = r.read().decode()
    except OSError:
        return {}
    pattern = rf'^cairn_certificate_{metric}_timestamp_seconds{{certificate="(.*)",kind="(.*)",position="(.*)"}} (\S+)$'
    return {' '.join(labels): round((float(at) - time.time()) / DAY_S) for *labels, at in re.findall(pattern, text, re.M)}


def start(t, certs, *args):
    """Returns a member and the URL of its metrics."""
    url = f'http://127.0.0.1:{free_port()}'
    s = TlsServer(t, certs, '--listen-metrics-urls', url, *args)
    s.env = {'AWS_ACCESS_KEY_ID': 'a', 'AWS_SECRET_ACCESS_KEY': 'b'}
    if any(str(a).startswith('--backup-to') for a in args):
        s.create_without_backup()
    return s.start(), f'{url}/metrics'


def install(certs, name, *parts):
    """Atomically replaces the file `name` with the concatenation of the files `parts`."""
    certs.write('new', ''.join(pathlib.Path(certs.path(part)).read_text() for part in parts))
    (certs.dir / 'new').replace(certs.dir / name)


def test_every_role_is_exported(t):
    certs = Certs(t).server().cert('peer', 'peer', days=20).cert('out', 'out', days=30).cert('s3', 's3', days=40)
    certs.revoke(None, 'crl')
    install(certs, 'peer.crt', 'peer.crt', 'ca.crt')
    peer_url = f'https://127.0.0.1:{free_port()}'
    _, url = start(
        t, certs, '--client-crl-file', certs.path('crl'), '--listen-peer-urls', peer_url,
        '--peer-cert-file', certs.path('peer.crt'), '--peer-key-file', certs.path('peer.key'),
        '--peer-client-cert-file', certs.path('out.crt'), '--peer-client-key-file', certs.path('out.key'),
        '--peer-trusted-ca-file', certs.path('ca.crt'), '--backup-ca-file', certs.path('s3.crt'),
        f'--backup-to=s3://bucket/a?region=r&endpoint=https://127.0.0.1:{free_port()}')
    expected = {'server leaf 1': 365, 'server ca 1': 3650, 'server crl 1': 3650, 'peer leaf 1': 20, 'peer chain 2': 3650,
                'peer ca 1': 3650, 'peer-client leaf 1': 30, 'peer-client ca 1': 3650, 'backup ca 1': 40}
    assert days_of(url) == expected
    assert days_of(url, 'not_before') == dict.fromkeys(expected, 0)


def test_auto_tls(t):
    s = t.server(args=['--peer-auto-tls', '--listen-peer-urls', f'https://127.0.0.1:{free_port()}']).start()
    assert days_of(f'{s.url}/metrics') == {'peer leaf 1': 365, 'peer-client leaf 1': 365}


def test_proxy(t):
    certs = Certs(t).server()
    url = f'http://127.0.0.1:{free_port()}'
    t.processes.append(subprocess.Popen(
        [t.bin('cairn'), 'grpc-proxy', 'start', '--endpoints', t.server().start().url, '--cacert', certs.path('ca.crt'),
         '--listen-addr', f'127.0.0.1:{free_port()}', '--metrics-addr', url, '--cert-file', certs.path('server.crt'),
         '--key-file', certs.path('server.key')], cwd=t.dir, stderr=subprocess.DEVNULL))
    found = until('the metrics of the proxy', lambda: days_of(f'{url}/proxy/metrics'))
    assert found == {'proxy-server leaf 1': 365, 'proxy-client ca 1': 3650}


def test_metrics_and_doctor_follow_reloads(t):
    certs = Certs(t).cert('server', 'server', 'IP:127.0.0.1', 'serverAuth', days=2).cert('client', 'root')
    install(certs, 'root.crt', 'ca.crt')
    s, url = start(t, certs)

    def expect(bundle, days, findings):
        install(certs, 'ca.crt', *bundle)
        until(f'the metrics {days}', lambda: days_of(url) == {'server leaf 1': 2, **days})
        report = json.loads(s.tool('doctor', '-w', 'json', ok=False)[0])
        assert [(f['severity'], f['what']) for f in report['findings'] if f['check'].startswith('certificate')] == findings

    expect(['root.crt'], {'server ca 1': 3650}, [])  # a new certificate needs no renewal, even if it is short-lived
    certs.cert('old', 'old').backdate('old', -355, 10)
    expect(['root.crt', 'old.crt'], {'server ca 1': 3650, 'server ca 2': 10},
           [('warning', 'a certificate needs renewal soon: its server CA expires in 10 days')])
    certs.backdate('old', -366, -1)
    expect(['old.crt', 'root.crt'], {'server ca 2': 3650}, [])
