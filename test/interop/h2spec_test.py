# SPDX-License-Identifier: Apache-2.0
"""Runs h2spec, the HTTP/2 and HPACK conformance suite, against the client port with and without TLS."""
import pathlib
import re

import reference
from cairn_test import ROOT

HERE = pathlib.Path(__file__).resolve().parent


def h2spec(t):
    program = t.build / 'interop' / 'h2spec'
    if not program.exists():
        reference.go_build(HERE / 'h2spec', program, 'github.com/summerwind/h2spec/cmd/h2spec')
    return str(program)


def run(t, server, *args):
    """Returns (passed, failed, the frame received in each failed case, the failure report)."""
    out, _, _ = t.run([h2spec(t), '--strict', '--port', str(server.client_port), '--path', '/version', '--timeout', '5', *args],
                      ok=False)
    print(out.strip().splitlines()[-1])
    passed, failed = re.search(r'(\d+) passed, \d+ skipped, (\d+) failed', out).groups()
    report = out.partition('Failures:')[2]
    return int(passed), int(failed), re.findall(r'Actual: (.*)', report), report


def test_conformance_without_tls(t):
    """Without TLS, HTTP/2 carries only gRPC, as in etcd. Each h2spec request immediately gets a 415 response without
    a body, which RFC 9113 8.1 allows. Cases that need a response body or an open stream fail on that response. The
    TLS test covers them.
    """
    passed, failed, received, report = run(t, t.server(args=['--max-concurrent-streams=100']).start())
    early = [x for x in received if re.match(r'HEADERS Frame .*flags:0x05|RST_STREAM', x)]
    assert passed >= 130 and failed == len(early), report


def test_conformance_with_tls(t):
    t.run([str(ROOT / 'tools/setup/certs.sh'), 'certs'])
    s = t.server()
    s.args = ['--listen-client-urls', f'{s.url},https://{s.endpoint}', '--max-concurrent-streams=100',
              '--cert-file', 'certs/server.crt', '--key-file', 'certs/server.key']
    passed, _, _, report = run(t, s.start(), '--tls', '--insecure')
    assert passed == 146, report
