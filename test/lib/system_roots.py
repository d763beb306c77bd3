"""A client that trusts only the system's CAs, and the places where it finds them."""
import shutil

from cairn_test import ROOT, Skip, free_port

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
        t.run([ROOT / 'tools/setup/certs.sh', 'certs'])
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
