# SPDX-License-Identifier: Apache-2.0
"""Tests which of the system's CAs are trusted. Go's rules are in src/network/tls/README.md.

test/interop/system_roots_etcd_test.py runs the same cases with etcd's own etcdctl.
"""
import os
import shutil

from cairn_test import ROOT, Skip, free_port
from cluster import Cluster

UNKNOWN_AUTHORITY = 'certificate signed by unknown authority'
INVALID = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'
BUNDLE, SECOND_BUNDLE = '/etc/ssl/certs/ca-certificates.crt', '/etc/ssl/ca-bundle.pem'
# Each case is (is trusted, variables, files). Site.check replaces the fields in a file's text.
VARIABLE_CASES = [
    (True, {'SSL_CERT_DIR': 'a'}, {'a/corp-ca.pem': '{ca}'}),
    (True, {'SSL_CERT_DIR': 'missing::a:b'}, {'a/other': 'text', 'b/.any name': '{ca}'}),
    (True, {'SSL_CERT_FILE': 'file'}, {'file': f'{INVALID}-----BEGIN X-----\nAAAA\n-----END X-----\ntext\n{{ca}}'}),
    (True, {'SSL_CERT_FILE': 'file', 'SSL_CERT_DIR': 'a'}, {'file': '{ca}', 'a/other': INVALID}),
    (True, {'SSL_CERT_FILE': 'missing', 'SSL_CERT_DIR': 'a'}, {'a/ca': '{ca}'}),
    (False, {'SSL_CERT_DIR': 'a'}, {'a/below/ca.pem': '{ca}'}),
    (False, {'SSL_CERT_FILE': 'file'}, {'file': '{trusted}'}),
    (False, {'SSL_CERT_FILE': 'file'}, {'file': '{with_headers}'}),
]
DEFAULT_CASES = [
    (True, {}, {'/etc/ssl/certs/corp-ca.pem': '{ca}'}),
    (True, {'SSL_CERT_FILE': '', 'SSL_CERT_DIR': ''}, {'/etc/pki/tls/certs/corp-ca.pem': '{ca}'}),
    (True, {}, {SECOND_BUNDLE: '{ca}'}),
    (True, {'SSL_CERT_DIR': 'missing'}, {BUNDLE: '{ca}'}),
    (True, {'SSL_CERT_FILE': 'missing'}, {BUNDLE: '{ca}'}),  # it is in a default directory
    (False, {}, {BUNDLE: '', SECOND_BUNDLE: '{ca}'}),
    (False, {'SSL_CERT_FILE': 'missing'}, {SECOND_BUNDLE: '{ca}'}),
    (False, {'SSL_CERT_DIR': 'missing'}, {'/etc/ssl/certs/corp-ca.pem': '{ca}'}),
]


class Site:
    """A member with a certificate from a private CA, and a client that has only the system's CAs."""

    def __init__(self, t, etcdctl):
        self.t, self.etcdctl = t, etcdctl
        t.run([ROOT / 'tools/certs.sh', 'certs'])
        self.ca = (t.dir / 'certs/ca.crt').read_text()
        s = t.server()
        self.url = f'https://127.0.0.1:{free_port()}'
        s.args = [f'--listen-client-urls={s.url},{self.url}', '--cert-file=certs/server.crt', '--key-file=certs/server.key']
        s.start()

    def is_trusted(self, env, prefix=()):
        """A rejection is detected by its message, because the client would retry until its timeout."""
        variables = ['env', '-i', *(f'{name}={value}' for name, value in env.items())]
        command = [*prefix, *variables, self.etcdctl, f'--endpoints={self.url}', 'endpoint', 'status']
        log = ''
        for seconds in (0.2, 1, 5, 30):
            _, log, rc = self.t.run([*command, f'--dial-timeout={seconds}s', f'--command-timeout={seconds}s'], ok=False)
            if rc == 0 or UNKNOWN_AUTHORITY in log:
                return rc == 0
        raise AssertionError(log)

    def check(self, cases, prefix=()):
        """Runs each case in a new directory. Absolute paths are created below it."""
        texts = {'ca': self.ca, 'trusted': self.ca.replace('CERTIFICATE', 'TRUSTED CERTIFICATE'),
                 'with_headers': self.ca.replace('-\n', '-\nName: value\n\n', 1)}
        directory = self.t.dir / 'case'
        for expected, env, files in cases:
            for name, text in files.items():
                path = directory / name.lstrip('/')
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text.format(**texts))
            assert self.is_trusted(env, ['env', '-C', directory, *prefix]) == expected, (env, files)
            shutil.rmtree(directory)

    def check_defaults(self):
        if self.t.run(['unshare', '--mount', 'true'], ok=False)[2] != 0:
            raise Skip('no mount namespaces here')
        self.check(DEFAULT_CASES, ['unshare', '--mount', 'sh', '-c', 'mount -n --bind etc /etc && exec "$@"', 'sh'])


def test_variables(t):
    Site(t, t.bin('etcdctl')).check(VARIABLE_CASES)


def test_default_locations(t):
    Site(t, t.bin('etcdctl')).check_defaults()


def test_unusual_entries_are_skipped(t):
    site, directory = Site(t, t.bin('etcdctl')), t.dir / 'cas'
    directory.mkdir()
    os.mkfifo(directory / 'fifo')
    for name, target in {'zero': '/dev/zero', 'loop': 'loop', 'dangling': 'missing'}.items():
        (directory / name).symlink_to(target)
    (directory / 'large').write_text(site.ca + '\n' * (4 << 20))
    env = {'SSL_CERT_FILE': '/dev/zero', 'SSL_CERT_DIR': str(directory)}
    assert not site.is_trusted(env)
    (directory / 'ca').symlink_to('../certs/ca.crt')
    assert site.is_trusted(env)


def test_cluster_forms_with_a_mounted_ca(t):
    """The directory has the layout of a Kubernetes ConfigMap. Both ports verify certificates without a CA file."""
    c, directory = Cluster(t, size=2, is_tls=True, args=['--trusted-ca-file=', '--peer-trusted-ca-file=']), t.dir / 'cas'
    (directory / '..data').mkdir(parents=True)
    shutil.copy(c.certs / 'ca.crt', directory / '..data/corp-ca.pem')
    (directory / 'corp-ca.pem').symlink_to('..data/corp-ca.pem')
    for m in c.members:
        m.env = {'SSL_CERT_DIR': str(directory)}
    assert c.start().ctl('put', 'a', '1')[0] == 'OK\n'
