"""A test CA, and a single member that serves TLS with its certificates."""
import json
import shutil
import time

from cairn_test import Server, Skip, until


class Certs:
    """A test CA in its own directory."""

    def __init__(self, t, name='ca'):
        if shutil.which('openssl') is None:
            raise Skip('openssl is not installed')
        self.t = t
        self.dir = t.dir / f'certs-{name}'
        self.dir.mkdir()
        self.key('ca')
        self.openssl('req', '-x509', '-new', '-key', self.path('ca.key'), '-subj', f'/CN={name}',
                     '-days', '3650', '-out', self.path('ca.crt'))
        self.write('db', '')
        self.write('db.attr', 'unique_subject = no\n')
        self.write('crlnumber', '01\n')
        self.write('ca.cnf', '[ca]\ndefault_ca=d\n[d]\n' + f'database={self.path("db")}\n'
                   f'crlnumber={self.path("crlnumber")}\ndefault_md=sha256\ndefault_crl_days=3650\n'
                   f'serial={self.path("ca.srl")}\npolicy=p\n[p]\ncommonName=supplied\n')

    def path(self, name):
        return str(self.dir / name)

    def write(self, name, text):
        (self.dir / name).write_text(text)

    def openssl(self, *args):
        return self.t.run(['openssl', *args])[0]

    def key(self, name):
        self.openssl('ecparam', '-name', 'prime256v1', '-genkey', '-noout', '-out',
                     self.path(f'{name}.key'))

    def cert(self, name, cn, san='', usage='clientAuth', days=365):
        self.key(name)
        self.openssl('req', '-new', '-key', self.path(f'{name}.key'), '-subj', f'/CN={cn}', '-out',
                     self.path(f'{name}.csr'))
        self.write(f'{name}.ext', 'basicConstraints=CA:FALSE\n' f'extendedKeyUsage={usage}\n'
                   + (f'subjectAltName={san}\n' if san else ''))
        self.openssl('x509', '-req', '-in', self.path(f'{name}.csr'), '-CA', self.path('ca.crt'),
                     '-CAkey', self.path('ca.key'), '-CAcreateserial', '-days', str(days),
                     '-extfile', self.path(f'{name}.ext'), '-out', self.path(f'{name}.crt'))
        return self

    def server(self, name='server'):
        return self.cert(name, 'server', 'IP:127.0.0.1,DNS:localhost', 'serverAuth,clientAuth')

    def backdate(self, name, from_days, to_days):
        """Issues the certificate `name` again, with a validity period in days from now."""
        start, end = (time.strftime('%y%m%d%H%M%SZ', time.gmtime(time.time() + days * 86400)) for days in (from_days, to_days))
        self.openssl('ca', '-batch', '-notext', '-rand_serial', '-config', self.path('ca.cnf'), '-cert', self.path('ca.crt'),
                     '-keyfile', self.path('ca.key'), '-outdir', str(self.dir), '-startdate', start, '-enddate', end,
                     '-extfile', self.path(f'{name}.ext'), '-in', self.path(f'{name}.csr'), '-out', self.path(f'{name}.crt'))
        return self

    def revoke(self, name, crl):
        ca = ['-config', self.path('ca.cnf'), '-cert', self.path('ca.crt'), '-keyfile', self.path('ca.key')]
        if name:
            self.openssl('ca', *ca, '-revoke', self.path(f'{name}.crt'))
        self.openssl('ca', *ca, '-gencrl', '-out', self.path(crl + '.pem'))
        self.openssl('crl', '-in', self.path(crl + '.pem'), '-outform', 'DER', '-out', self.path(crl))

    def serial(self, name):
        text = self.openssl('x509', '-in', self.path(f'{name}.crt'), '-noout', '-serial')
        return text.strip().split('=')[1].lower()

    def flags(self, name='client'):
        """Returns the TLS flags of a client that uses the certificate `name`."""
        return ['--cacert', self.path('ca.crt'), '--cert', self.path(f'{name}.crt'), '--key',
                self.path(f'{name}.key')]


class TlsServer(Server):
    """A member that serves https. Its clients use certificates from `certs`."""

    def __init__(self, t, certs, *args, ca=True, **kw):
        a = ['--cert-file', certs.path('server.crt'), '--key-file', certs.path('server.key')]
        if ca:
            a += ['--client-cert-auth', '--trusted-ca-file', certs.path('ca.crt')]
        super().__init__(t, args=[*a, *args], **kw)
        self.certs = certs

    @property
    def url(self):
        return f'https://127.0.0.1:{self.client_port}'

    def start(self, wait=True):
        self.seen = len(self.log()) if self.log_path.exists() else 0
        return super().start(wait)

    def wait_ready(self):
        self.until('it is ready', lambda: '"ready to serve client requests"' in self.log()[self.seen:])
        return self

    def tool(self, *args, ctl='cairnctl', flags=None, ok=True, url=None):
        flags = self.certs.flags() if flags is None else flags
        return self.t.run([str(self.t.bin(ctl)), *flags, '--endpoints', url or self.url, *args], ok=ok)

    def expect_rejected(self, text, ctl='etcdctl', flags=None, url=None):
        """Checks that a request fails with `text` on stderr."""
        out, err, rc = self.tool('--command-timeout', '1s', 'get', 'k', ctl=ctl, flags=flags, url=url,
                                 ok=False)
        assert rc == 1 and out == '', (out, err, rc)
        assert ctl == 'cairnctl' or 'context deadline exceeded' in err, err
        if text:
            assert text in err, err

    def lines(self, msg):
        found = []
        for line in self.log().split('\n')[:-1]:  # the last line may be incomplete
            if line.startswith('{') and json.loads(line)['msg'] == msg:
                found.append(json.loads(line))
        return found

    def wait_line(self, msg, text='', count=1):
        def found():
            hits = [x for x in self.lines(msg) if text in json.dumps(x)]
            return len(hits) >= count and hits
        return until(f'the line {msg!r} with {text!r}', found, details=lambda: self.log()[-3000:])
