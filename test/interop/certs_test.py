"""Compares certificate handling with Go and etcd, using freshly generated certificates (certs/).

The results of the installed Go are compared with src/network/tls for all cases. For a subset, etcd 3.7 and Cairn are
started with the certificate, serve it, and receive it as a client certificate.

CAIRN_CERTS=REGEX selects a different subset.
"""
import pathlib
import re
import time

import reference
from cairn_test import HANG_S, OUTER_ENV
from server_pair import etcd_programs

HERE = pathlib.Path(__file__).resolve().parent
CASES = (r'plain|key-(secp256k1|ed25519|ed448|rsa1024)|signed-(ec|rsa)-sha1|root-signed-ec-sha1|self-issued-no-ids|'
         r'wrong-authority-id|issuer-other-case|name-(common-only-ip|dns-for-ip)|constraint-ip-(in|out)|usage-(client|server)|'
         r'root-cannot-sign|extension-unknown-critical|expired|root-twins|self-signed-in-pool|serial-negative|'
         r'file-(text-around|key-locked|key-of-another|ca-one-bad|empty-ca)')


# Cases in which Cairn is known to differ from Go. These run only against etcd.
DIFFERENT = set(re.findall(r'^\w+ (\S+)$', (HERE.parent / 'data' / 'tls' / 'differences.txt').read_text(), re.M))


def generate_certs(t):
    """Builds the generator and writes certs.txt and verdicts.txt to t.dir."""
    reference.go_build(HERE / 'certs', t.dir / 'certs', '.')
    t.run([str(t.dir / 'certs'), 'make', str(t.dir)])


def unpack(t):
    """Extracts each case's files to t.dir/CASE/ and returns {case: {kind: verdict}}."""
    text = (t.dir / 'certs.txt').read_bytes().decode(errors='surrogateescape')  # preserves carriage returns
    for at, same, body in re.findall(r'^-- (\S+)(?: = (\S+))? --\n((?:(?!-- ).*\n)*)', text, re.M):
        path = t.dir / at
        path.parent.mkdir(exist_ok=True)
        path.write_bytes((t.dir / same).read_bytes() if same else body.encode(errors='surrogateescape'))
    cases = {}
    for block in (t.dir / 'verdicts.txt').read_text(errors='replace').split('\n\n')[1:]:
        name, *lines = block.strip('\n').split('\n')
        cases[name] = {line[:7].strip(): line[8:] for line in lines}
    return cases


def test_verification_matches_current_go(t):
    generate_certs(t)
    test = t.build.joinpath('test', 'unit', 'tls', 'tls_go_compat_test')
    out = t.run([str(test)], ok=False, env={'TLS_VERDICTS': str(t.dir)})
    assert out[2] == 0, out[0] + out[1]


class ServerCase:
    """One server binary configured with the files of one case."""

    def __init__(self, t, binary, name):
        self.t, self.files = t, t.dir / name
        self.server = t.server(binary=binary, name=name)
        self.url = f'https://127.0.0.1:{self.server.client_port}'
        self.server.args = ['--listen-client-urls', self.url, '--advertise-client-urls', self.url, '--cert-file',
                            str(self.files / 'cert'), '--key-file', str(self.files / 'key'), '--trusted-ca-file',
                            str(self.files / 'ca')]
        self.server.data_dir = t.dir / f'{name}-{self.server.client_port}.etcd'

    def request(self, *args):
        return self.t.run([str(self.t.dir / 'certs'), args[0], self.server.endpoint, *map(str, args[1:])])[0].strip()

    def startup_failure_log(self):
        """Returns the log of a server that fails to start. Waits for the exit: etcd listens before it reads the
        files.
        """
        self.server.start(wait=False)
        self.server.process.wait(HANG_S)
        return self.server.log()

    def handshake_results(self, host):
        self.server.start(wait=False)
        end = time.monotonic() + HANG_S
        while time.monotonic() < end and self.server.process.poll() is None:
            out = {'dial': self.request('dial', host, self.files / 'ca'),
                   'show': self.request('show', self.files / 'cert', self.files / 'key')}
            if 'connection refused' not in str(out):
                self.server.kill()
                return out
            time.sleep(0.05)
        raise AssertionError('the server did not start serving:\n' + self.server.log()[-2000:])


def expected(verdicts):
    """Returns what the Go client should see. The server requires client certificates, so `dial` fails even if the
    server's certificate is valid.
    """
    alert = {'ok': 'ok'}.get(verdicts['client'], 'remote error: tls: bad certificate')
    if 'unknown authority' in verdicts['client']:
        alert = 'remote error: tls: unknown certificate authority'
    if 'has expired' in verdicts['client']:
        alert = 'remote error: tls: expired certificate'
    dial = verdicts['server'] if verdicts['server'] != 'ok' else 'remote error: tls: certificate required'
    return {'dial': dial, 'show': alert}


def check(t, program, binary, name, verdicts):
    row = ServerCase(t, binary, name)
    load_error = next((verdicts[k] for k in ('pair', 'pool') if verdicts[k] != 'ok'), None)
    if load_error is not None:
        got = row.startup_failure_log()
        is_match = load_error in got.replace('\\"', '"')
    else:
        got = row.handshake_results(verdicts.get('host', '127.0.0.1'))
        # Both texts come from the Go client. Mask the time, which is that of the request.
        is_match = {k: re.sub(r'time \S+', 'time', v) for k, v in got.items()} == \
            {k: re.sub(r'time \S+', 'time', v) for k, v in expected(verdicts).items()}
    if not is_match:
        print(f'{name}: {program}: {str(got)[-700:]}\n  expected {load_error or expected(verdicts)}', flush=True)
    return is_match


def test_servers_accept_and_reject_like_go(t):
    programs = {'etcd': etcd_programs(t, '3.7')['etcd'], 'cairn': t.bin('cairn')}
    generate_certs(t)
    cases = {n: v for n, v in unpack(t).items() if re.fullmatch(OUTER_ENV.get('CAIRN_CERTS', CASES), n)}
    assert cases
    bad = [(n, p) for n, v in cases.items() for p, binary in programs.items()
           if (p == 'etcd' or n not in DIFFERENT) and not check(t, p, binary, n, v)]
    print(f'{len(cases)} cases with each program')
    assert not bad, bad
