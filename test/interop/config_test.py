# SPDX-License-Identifier: Apache-2.0
"""Checks that Cairn parses configuration as etcd 3.7 does.

Each configuration file, flag and environment variable in the tables below is given to both servers. They must start
with the same values or fail with the same error. A row is (name, arguments, environment).
"""
import json
import re
import subprocess
import time

from cairn_test import HANG_S, environment, free_port
from server_pair import etcd_programs

# Log messages that report the parsed configuration. Their fields are compared.
CONFIG_LOG_MESSAGES = {'starting an etcd server', 'starting with client TLS', 'starting with peer TLS',
        'scheme is http or unix while --client-cert-auth is enabled; ignoring client cert auth for this URL',
        'scheme is HTTP while --peer-client-cert-auth is enabled; ignoring client cert auth for this URL'}
IGNORED_LOG_FIELDS = {'etcd-version', 'git-sha', 'go-version', 'go-os', 'go-arch', 'max-cpu-set', 'max-cpu-available', 'ts', 'caller',
       'stacktrace', 'downgrade-check-interval'}

SECURE = 'client-transport-security:\n  cert-file: c.pem\n  key-file: c.key\n'
ANCHOR = 'x-tls: &tls\n  cert-file: c.pem\n  key-file: c.key\n  client-cert-auth: true\n  trusted-ca-file: ca.pem\n'

# Each text is appended to the base configuration, which sets the name and the addresses.
FILES = [
    ANCHOR + 'client-transport-security: *tls\n',
    ANCHOR + 'client-transport-security:\n  <<: *tls\n',
    ANCHOR + 'client-transport-security:\n  <<: *tls\n  client-cert-auth: false\n',
    ANCHOR + 'client-transport-security:\n  client-cert-auth: false\n  <<: *tls\n',
    ANCHOR + 'client-transport-security:\n  "<<": *tls\n',
    ANCHOR + 'client-transport-security:\n  !!merge <<: *tls\n',
    ANCHOR + 'client-transport-security:\n  <<: {<<: *tls, key-file: other.key}\n',
    'x: &x {client-cert-auth: true}\nclient-transport-security: {<<: *x}\npeer-transport-security: {<<: *x}\n',
    'a: &a {max-wals: 7, max-txn-ops: 9}\nb: &b {max-wals: 8, pre-vote: false}\n<<: [*a, *b]\n',
    'a: &a {max-wals: 7}\nb: &b {max-wals: 8}\n<<: [*b, *a]\nmax-wals: 9\n',
    'a: &a {max-wals: 7}\nmax-wals: 9\n<<: *a\n',
    '<<: {max-wals: 7}\n',
    '<<: 5\n', '<<:\n', '<<: [{max-wals: 7}, 5]\n', 'a: &a [1]\n<<: *a\n',
    'a: &a 7\nmax-wals: *a\n', 'a: &a {b: *a}\n', 'a: *nowhere\n', 'a: &a 7\nb: &a 8\nmax-wals: *a\n',
    'max-wals: 7\n---\nmax-wals: 8\n', 'max-wals: 7\n...\n}}}\n',
    'max-wals: 7\nmax-wals: 8\n', 'Max-Wals: 7\nmax-wals: 8\n', 'max-wals: 7\nMAX-WALS: 8\n',
    'CLIENT-TRANSPORT-SECURITY: {Cert-File: c.pem, KEY-FILE: k, Client-Cert-Auth: true}\n',
    SECURE + 'Client-Transport-Security: {client-cert-auth: true}\n',
    *[SECURE + f'  client-cert-auth: {b}\n' for b in
      ('yes', 'Yes', 'YES', 'yEs', 'on', 'y', 'Y', 'no', 'off', 'N', 'TRUE', 'True', 'tRue', 't', '1', '"true"',
       "'yes'", '!!bool yes', '!!bool "yes"', '!!str true', '!!bool maybe', '~', 'null', 'Null', '', '! yes',
       '[true]', '{a: b}', '|\n    true')],
    *[f'max-wals: {n}\n' for n in
      ('"7"', '0x10', '0o17', '017', '0b101', '1_0', '+7', '7.0', '7.5', '1e1', '1E+1', '-1', '.5', '7e-1', '!!int "7"',
       '!!float 7', '!!str 7', '08', '1:30', '2020-01-01', '.inf', '-.Inf', '.nan', '18446744073709551615',
       '18446744073709551616', 'null', '~', '0', '0x', '1__0', '_1', '9e99')],
    *[f'quota-backend-bytes: {n}\n' for n in ('-5', '-0x10', '4294967296', '9223372036854775808', '1e18', '1e22')],
    *[f'name: {n}\n' for n in ('5', '1.5', 'true', 'yes', '~', '""', '"yes"', '!!str 5', '!!binary bTE=', '!!binary x',
                               '!other m1', '2020-01-01', '[a]', 'm1 # c', '>-\n  a\n  b', '"\\x41"', '<<', '.5.5')],
    *[f'grpc-keepalive-min-time: {n}\n' for n in ('5x', '5000000000', '5e9', '"5x"')],  # only Cairn accepts 5s
    *[f'log-level: {n}\n' for n in ('INFO', 'Warn', 'warning', '""', 'DEBUG', 'bogus', '5', '~')],
    *[f'log-format: {n}\n' for n in ('JSON', '""', 'Console', '~')],
    *[f'log-outputs: {n}\n' for n in ('stderr', '[stderr]', '[]', '[5]', '[~]', '[stderr, stdout]', '[default, stdout]',
                                      '~', '{a: b}')],
    *[f'auto-compaction-mode: {n}\n' for n in ('PERIODIC', 'Revision', '""', '~', 'revision')],
    *[f'initial-cluster-state: {n}\n' for n in ('NEW', 'bogus', '~')],
    *[f'tls-min-version: {n}\n' for n in ('tls1.2', 'TLS1.3', '""', 'TLS1.1', '1.2', '~')],
    *[f'cipher-suites: {n}\n' for n in ('[bogus]', 'x', '[]', '[TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256]')],
    *[f'peer-transport-security: {n}\n' for n in ('~', '{}', '5', '[]')],
    *[f'client-transport-security: {n}\n' for n in ('~', '{}', '5', '[]')],
    *[f'discovery-config: {n}\n' for n in ('~', '5', '{client: 5}', '{client: {secure: 5}}', '{client: {auth: 5}}',
                                           '{client: {endpoints: x}}', '{token: 5}', '{client: {secure: {cert: 5}}}',
                                           '{client: {auth: {username: 5}}}', '{client: {dial-timeout: 5x}}')],
    *[f'socket-options: {n}\n' for n in ('~', '5', '{reuse-port: yes}', '{reuse-port: "yes"}')],
    'pre-vote: 1\nmax-wals: x\n', 'max-wals: x\nheartbeat-interval: y\n', 'feature-gates: Bogus=true\nmax-wals: x\n',
    'listen-metrics-urls: bogus\nfeature-gates: Bogus=true\n', 'listen-metrics-urls: bogus\ncors: bogus\n',
    'unknown: .inf\n', '~: 5\n', '[a]: 5\n', '5: x\n', 'true: x\n', '? {a: b}\n: x\n',
    'ClientTLSInfo: {CRLFile: crl.pem}\n' + SECURE, 'ClientTLSInfo: {ClientCertAuth: true}\n' + SECURE,
    'ClientTLSInfo: 5\n', 'ClientTLSInfo: {CRLFile: 5}\n', 'clienttlsinfo: {crlfile: crl.pem}\n' + SECURE,
    'initial-election-tick-advance: off\n', 'max-wals: 7\n\tx: 5\n', 'max-wals: [7\n', 'max-wals: 7\n  x: 5\n',
    'host-whitelist: ""\n', 'host-whitelist: "a,b"\n', 'cors: "http://a:1"\n', 'metrics: EXTENSIVE\n',
    'x: &a [1,2,3,4,5,6,7,8,9]\ny: &b [*a,*a,*a,*a,*a,*a,*a,*a,*a]\nz: &c [*b,*b,*b,*b,*b,*b,*b,*b,*b]\n'
    'w: &d [*c,*c,*c,*c,*c,*c,*c,*c,*c]\nv: [*d,*d,*d,*d,*d,*d,*d,*d,*d]\n',
]

LEVELS = ('INFO', 'Info', 'warn', 'Warn', 'WARN', 'warning', 'Warning', 'WARNING', '', 'debug', 'Debug', 'error', 'Error',
          'dpanic', 'DPANIC', 'panic', 'Panic', 'fatal', 'FATAL', 'bogus', ' info', 'trace', '0')
BOOLS = ('1', 't', 'T', 'TRUE', 'true', 'True', '0', 'f', 'F', 'FALSE', 'false', 'False', 'tRue', 'yes', 'on', '', ' true')
DURATIONS = ('5', '5s', '1.5s', '.5s', '1m30s', '5S', '+5s', '-5s', '0', '0s', '1h1h', '5 s', '1us', '1µs', '1μs', '', '1d',
             '9999999h')
COUNTS = ('7', '0x7', '0o7', '07', '0b11', '1_0', '+7', '-1', '', ' 7', '7 ', '1e3', '08')
VALUES = {
    '--log-level': LEVELS,
    '--log-format': ('json', 'JSON', 'console', 'Console', '', 'text'),
    '--logger': ('zap', 'ZAP', '', 'capnslog'),
    '--log-outputs': ('stderr', 'STDERR/x', '', 'default', 'stderr,default', 'stderr,stderr', 'stdout,stderr', ',',
                      'default,default'),
    '--auto-compaction-mode': ('periodic', 'Periodic', 'revision', 'REVISION', ''),
    '--auto-compaction-retention': ('1', '1h', '1.5', '', '+1', '-1', '0x1', '5m'),
    '--discovery-fallback': ('exit', 'EXIT', 'proxy', 'Proxy', ''),
    '--initial-cluster-state': ('new', 'NEW', 'existing ', ''),
    '--v2-deprecation': ('write-only', 'WRITE-ONLY', 'gone', '', 'not-yet', 'write-only-drop-data'),
    '--tls-min-version': ('TLS1.2', 'tls1.2', 'TLS1.3', '1.2', '', 'TLS1.1', 'TLS12'),
    '--tls-max-version': ('TLS1.2', 'tls1.2', 'TLS1.3', '', 'TLS1.0'),
    '--cipher-suites': ('TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256', 'tls_ecdhe_rsa_with_aes_128_gcm_sha256', '', 'x',
                        'TLS_AES_128_GCM_SHA256', 'TLS_RSA_WITH_AES_128_CBC_SHA',
                        'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,', 'TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305'),
    '--metrics': ('basic', 'EXTENSIVE', ''),
    '--backend-bbolt-freelist-type': ('array', 'MAP', 'x'),
    '--pre-vote': BOOLS,
    '--initial-election-tick-advance': ('false', 'F', '0'),
    '--grpc-keepalive-min-time': DURATIONS,
    '--max-txn-ops': COUNTS,
    '--quota-backend-bytes': ('-1', '-0x10', '1_0', '1GB', '+5'),
    '--max-concurrent-streams': ('0x10', '4294967296', '-1', ''),
    '--max-learners': ('2', '0x2', ''),
    '--advertise-client-urls': ('HTTP://127.0.0.1:7', 'Https://a:7', 'http://A:7', 'http://a:7/', 'a:7', ' http://a:7 ',
                                'http://a:7,', 'unix://a:7', 'UNIXS://a:7', 'http://a:07', 'http://a:99999', 'http://a:x',
                                'http://[::1]:7', 'http://a:7,HTTP://a:7', 'http://u@a:7', 'http://a:7?x', 'http://a:7#x',
                                'ftp://a:7', ''),
    '--listen-metrics-urls': ('HTTP://127.0.0.1:0', 'HTTP://LOCALHOST:0', 'http://a:0', ''),
    '--feature-gates': ('CompactHashCheck=T', 'compacthashcheck=true', 'CompactHashCheck=yes', 'CompactHashCheck=1',
                        'CompactHashCheck = TRUE', 'AllAlpha=t', ''),
    '--cors': ('*', 'HTTP://a:7', 'http://a', ' *', ''),
    '--host-whitelist': ('', '*', 'a,b,a', ' a'),
    '--auth-token': ('simple', 'Simple', '', 'JWT', 'jwt'),
    '--bcrypt-cost': ('3', '32', '0x5'),
}


def logged_config(line):
    """Returns the configuration fields of a log line, or None if it is not a configuration message."""
    try:
        entry = json.loads(line)
    except ValueError:
        return None
    return {k: v for k, v in entry.items() if k not in IGNORED_LOG_FIELDS} if entry.get('msg') in CONFIG_LOG_MESSAGES else None


def normalize_error(text):
    text = re.sub(r'\[signal SIG.*|goroutine .*', '', text)
    return re.sub(r'"ts":"[^"]*"', '', text)


def last_error(lines):
    """Returns the error message with which the server exited."""
    for line in reversed(lines):
        if line.startswith('panic: '):
            return line
        try:
            entry = json.loads(line)
        except ValueError:
            continue
        if entry.get('level') in ('warn', 'error', 'fatal', 'panic') and 'error' in entry:
            return entry['msg'] + ': ' + entry['error']
    plain = [line for line in lines if not line.startswith('{')]
    return plain[0] if plain else ''


def outcome(t, binary, settings, args, env):
    """Starts the server. Returns its logged configuration, or its exit code and error if it fails to start."""
    t.dir.joinpath('out').write_text('')
    with open(t.dir / 'out', 'wb') as out:
        p = subprocess.Popen([str(binary), *args], stdout=out, stderr=out, cwd=t.dir, env=environment(env))
    t.processes.append(p)
    end = time.monotonic() + HANG_S
    lines = []
    has_cert = 'cert-file: c.pem' in settings.lower()
    while time.monotonic() < end:
        rc, has_wal = p.poll(), (t.dir / 'm.etcd' / 'member' / 'wal').exists()  # before the lines, which precede both
        lines = (t.dir / 'out').read_text(errors='replace').splitlines()
        if rc is not None or any('starting an etcd server' in line for line in lines) and \
                (not has_cert or any('starting with client TLS' in line for line in lines)):
            break
        # If info messages are disabled or go elsewhere, the WAL directory shows that the member has started.
        # Environment variables are logged before the level applies.
        has_info = any('"info"' in line and 'environment variable' not in line for line in lines)
        if not has_info and has_wal:
            p.terminate()  # Cairn's log thread may not have written its lines yet
            p.wait(HANG_S)
            lines = (t.dir / 'out').read_text(errors='replace').splitlines()
            break
        time.sleep(0.01)
    is_up = rc is None or any('starting an etcd server' in line for line in lines)
    if p.poll() is None:
        p.kill()
        p.wait(HANG_S)
    t.run(['rm', '-rf', str(t.dir / 'm.etcd')])
    if is_up:
        entry = [logged_config(line) for line in lines]
        return {f'{s["msg"]}: {k}': v for s in entry if s is not None for k, v in s.items()}
    return {'ended': rc, 'why': normalize_error(last_error(lines))}


def compare(t, rows):
    """Compares all rows and reports every difference. Cairn runs under the name etcd, to get etcd's messages."""
    etcd = etcd_programs(t, '3.7')['etcd']
    different = []
    for name, args, env in rows:
        theirs, ours = (outcome(t, b, name, args, env) for b in (etcd, t.bin('etcd')))
        if theirs != ours:
            keys = [k for k in {**theirs, **ours} if theirs.get(k) != ours.get(k)]
            different.append(f'{name!r}\n   etcd:  ' + str({k: theirs[k] for k in keys if k in theirs}) +
                             '\n   cairn: ' + str({k: ours[k] for k in keys if k in ours}))
    print(f'{len(rows)} compared, {len(different)} different', flush=True)
    assert not different, '\n'.join(different)


def base_config(t):
    return {'name': 'm', 'data-dir': str(t.dir / 'm.etcd'),
            'listen-client-urls': f'http://127.0.0.1:{free_port()}', 'advertise-client-urls': 'http://127.0.0.1:7',
            'listen-peer-urls': f'http://127.0.0.1:{free_port()}', 'initial-advertise-peer-urls': 'http://127.0.0.1:8',
            'initial-cluster': 'm=http://127.0.0.1:8'}


def test_config_files_match_etcd(t):
    rows, base_settings = [], base_config(t)
    for i, text in enumerate(FILES):
        settings = {k: v for k, v in base_settings.items() if not text.startswith(k + ':')}
        if text.startswith('name:'):
            del settings['initial-cluster']
        path = t.dir / f'{i}.yml'
        path.write_text(''.join(f'{k}: {v}\n' for k, v in settings.items()) + text)
        rows.append((text, ['--config-file', str(path)], {}))
    path = t.dir / 'whole.json'
    path.write_text(json.dumps({**base_settings, 'pre-vote': False, 'client-transport-security': {'client-cert-auth': True}}))
    compare(t, [*rows, ('JSON', ['--config-file', str(path)], {})])


def test_flags_and_variables_match_etcd(t):
    """Passes each value as a flag and as an environment variable."""
    rows, base_settings = [], base_config(t)
    for flag, values in VALUES.items():
        for value in values:
            settings = [f'--{k}={v}' for k, v in base_settings.items() if f'--{k}' != flag]
            rows.append((f'{flag}={value}', [*settings, f'{flag}={value}'], {}))
            if value:
                variable = 'ETCD_' + flag[2:].upper().replace('-', '_')
                rows.append((f'{variable}={value}', settings, {variable: value}))
    compare(t, rows)
