# SPDX-License-Identifier: Apache-2.0
"""Tests cairnctl's configuration file. HOME is always a temporary directory, and no test reads the machine's /etc/cairn."""
import os
import pty
import re
import shutil
import subprocess

from cairn_test import HANG_S, ROOT, Skip
from ctl_config import HOME_FILE, YAML_WITH_SECRET, ctl, fails, write
from tls_server import Certs, TlsServer

# A directory that a test fills takes the place of /etc.
WITH_PRIVATE_ETC = ['unshare', '-m', 'sh', '-c', 'mount --bind etc /etc && exec "$@"', 'sh']


def settings_of(t, *args, **kw):
    """Returns what --debug prints. The invalid output format ends the command before it connects."""
    err = fails(t, '--debug', '-w', 'invalid', 'get', 'k', *args, **kw)
    assert 'unsupported output format' in err, err
    return dict(re.findall(r'^(?:ETCDCTL_)?(\w+|Configuration file)(?:=|: )(.*)$', err, re.M))


def with_auth(server):
    server.ctl('user', 'add', 'root:secret')
    server.ctl('auth', 'enable')
    return server


def test_routine_commands_need_no_flags(t):
    """Uses the file of the how-to page, whose paths are relative to the file."""
    certs = Certs(t).server().cert('client', 'root')
    s = TlsServer(t, certs).start()
    example = re.search(r"<<'EOF'\n(.*?) *EOF", (ROOT / 'docs/how-to/configure-cairnctl.md').read_text(), re.S)[1]
    path = write(t, re.sub(r'https://10\.0\.0\.\d:2379', s.url, example), mode=0o644)
    shutil.copytree(certs.dir, path.parent / 'pki')
    assert ctl(t, 'put', 'k', 'v') == ('OK\n', '', 0)
    assert ctl(t, 'get', 'k')[0] == 'k\nv\n'
    assert s.url in ctl(t, 'endpoint', 'status')[0]
    ctl(t, '--endpoints', s.url, 'snapshot', 'save', 'copy.db')
    (path.parent / 'pki/client.key').unlink()
    err = fails(t, 'get', 'k')
    assert f'{path.parent}/pki/client.key' in err and err.endswith(f'  Configuration file: {path}\n'), err


def test_search_order(t):
    paths = {name: write(t, {'endpoints': [f'{name}:1']}, file) for name, file in (
        ('home', HOME_FILE), ('xdg', 'xdg/cairn/cairnctl.yaml'), ('named', 'named.yaml'))}
    for env, name in (({}, 'home'), ({'XDG_CONFIG_HOME': t.dir / 'xdg'}, 'xdg'), ({'XDG_CONFIG_HOME': 'xdg'}, 'home'),
                      ({'CAIRNCTL_CONFIG': paths['named']}, 'named')):
        found = settings_of(t, env=env)
        assert (found['ENDPOINTS'], found['Configuration file']) == (f'[{name}:1]', str(paths[name])), env
    assert settings_of(t, env={'CAIRNCTL_CONFIG': 'none'})['ENDPOINTS'] == '[127.0.0.1:2379]'


def test_system_file_and_other_users(t):
    if os.geteuid() != 0 or t.run(['unshare', '-m', 'true'], ok=False)[2] != 0:
        raise Skip('no mount namespaces here')
    system = write(t, {'endpoints': ['system:1'], 'user': 'root', 'password': 'secret'}, 'etc/cairn/cairnctl.yaml')
    assert settings_of(t, prefix=WITH_PRIVATE_ETC)['ENDPOINTS'] == '[system:1]'
    own = write(t, {'endpoints': ['home:1']})
    found = settings_of(t, prefix=WITH_PRIVATE_ETC)
    assert (found['ENDPOINTS'], found['USER']) == ('[home:1]', '')
    own.unlink()
    own.symlink_to('moved')
    assert f'{own}: no such file' in fails(t, 'get', 'k', prefix=WITH_PRIVATE_ETC)
    own.unlink()
    os.chown(system, 1, 1)
    assert 'belongs to another user' in fails(t, 'get', 'k', prefix=WITH_PRIVATE_ETC)
    unprivileged = [*WITH_PRIVATE_ETC, 'setpriv', '--bounding-set=-dac_override,-dac_read_search']
    assert 'cairnctl.yaml: permission denied' in fails(t, 'get', 'k', prefix=unprivileged)
    assert 'not used: permission denied' in settings_of(t, '--endpoints=a:1', prefix=unprivileged)['Configuration file']


def test_precedence(t):
    write(t, {'endpoints': ['a:1', 'b:1', 'c:1'], 'cacert': '/ca', 'cert': '/cert', 'key': '/key', 'user': 'u', 'password': 'p'})
    env = {'ETCDCTL_ENDPOINTS': 'b:1', 'ETCDCTL_CACERT': 'env'}
    for args, variables, expected in (
            ([], {}, {'ENDPOINTS': '[a:1,b:1,c:1]', 'CACERT': '/ca', 'CERT': '/cert', 'USER': 'u', 'PASSWORD': ''}),
            ([], env, {'ENDPOINTS': '[b:1]', 'CACERT': 'env', 'KEY': '/key'}),
            (['--endpoints=c:1,a:1', '--cacert=flag'], env, {'ENDPOINTS': '[c:1,a:1]', 'CACERT': 'flag', 'KEY': '/key'}),
            (['--cert=flag'], {}, {'CACERT': '/ca', 'CERT': 'flag', 'KEY': '', 'USER': ''}),
            (['--user=v:q'], {}, {'CERT': '', 'KEY': ''}),
            (['--auth-jwt-token=x'], {}, {'CERT': '', 'USER': ''}),
            *(([], {f'ETCDCTL_{name}': ''}, {'CERT': '', 'KEY': '', 'USER': ''})
              for name in ('CERT', 'KEY', 'USER', 'AUTH_JWT_TOKEN'))):
        found = settings_of(t, *args, env=variables)
        assert {k: found[k] for k in expected} == expected, (args, variables)
    for args, variables in ((['--endpoints=a:1,d:1'], {}), (['--endpoints=http://a:1'], {}), ([], {'ETCDCTL_ENDPOINTS': 'd:1'})):
        found = settings_of(t, *args, env=variables)
        assert [found[k] for k in ('CACERT', 'CERT', 'KEY', 'USER')] == [''] * 4 and 'not used' in found['Configuration file']


def test_password_goes_only_to_the_listed_endpoints_and_user(t):
    """Both servers would accept the file's password, and so would the user `other`."""
    listed, unlisted = with_auth(t.server(name='a').start()), with_auth(t.server(name='b').start())
    path = write(t, {'endpoints': [listed.url], 'user': 'root', 'password': 'secret'})
    assert 'secret' not in ctl(t, '--debug', 'user', 'add', 'other', '--interactive=false', input='secret\n')[1]
    ctl(t, '--endpoints', listed.url, 'put', 'k', 'v')
    for env in ({}, {'CAIRNCTL_CONFIG': path}):
        err = fails(t, '--endpoints', unlisted.url, 'put', 'k', 'v', env=env)
        assert 'user name is empty' in err and f'{path} (not used' in err, err
    assert 'authentication failed' in fails(t, '--password=wrong', 'get', 'k')
    out, err, _ = ctl(t, '--user=other', 'get', 'k', input='wrong\n', ok=False)
    assert out.startswith('Password:') and 'authentication failed' in err, (out, err)
    write(t, {'endpoints': [listed.url], 'user': 'root'}, mode=0o644)
    assert ctl(t, 'get', 'k', env={'ETCDCTL_PASSWORD': 'secret'})[0] == 'k\nv\n'
    write(t, {'endpoints': [listed.url], 'auth-jwt-token': 'forged'})
    err = fails(t, '--debug', 'get', 'k')
    assert 'invalid auth token' in err and 'forged' not in err, err


def test_lone_password_does_not_select_the_identity_of_the_file(t):
    for identity in ({'cert': '/cert', 'key': '/key'}, {'auth-jwt-token': 'x'}):
        write(t, {'endpoints': ['a:1'], **identity})
        for args, env in ((['--password=p'], {}), ([], {'ETCDCTL_PASSWORD': 'p'}), ([], {'ETCDCTL_PASSWORD': ''})):
            assert 'needs --user' in fails(t, *args, 'get', 'k', env=env)
        assert settings_of(t, '--password=p', '--user=u')['CERT'] == ''


def test_yaml_errors_do_not_print_the_password(t):
    for text in YAML_WITH_SECRET:
        write(t, text)
        err = fails(t, 'get', 'k')
        assert 'cannot use the configuration file' in err and 'hunter2' not in err, (text, err)
    write(t, 'endpoints: [a:1]\nauth-jwt-token: *hunter2')
    assert "anchor '[redacted, line 2]'" in fails(t, 'get', 'k')


def test_unusable_files(t):
    start = 'endpoints: [a:1]\n'
    secret = start + 'user: u\npassword: hunter2\n'
    for text, mode, reason in (
            ('endpoints: [a', 0o600, 'yaml: '), ('', 0o600, 'no "endpoints"'), ('user: u', 0o600, 'no "endpoints"'),
            ('- a', 0o600, '"key: value"'), ('endpoints: a:1', 0o600, 'must be a list'),
            ('endpoints: ["a:1,b:1"]', 0o600, 'comma'), ('endpoints: [""]', 0o600, 'nonempty string'),
            (start + 'ca-cert: x', 0o600, 'unknown key "ca-cert"'), (start * 2, 0o600, '"endpoints" is repeated'),
            (start + '---\n' + start, 0o600, 'more than one document'), (start + 'cert: x', 0o600, 'set together'),
            (start + 'user: u\npassword: 0123', 0o600, 'in quotes'), (start + 'cacert: "a\\0b"', 0o600, 'nonempty string'),
            (start + 'user: u:hunter2', 0o644, 'colon'), (start + 'password: hunter2', 0o600, 'requires "user"'),
            (secret + 'auth-jwt-token: x', 0o600, 'cannot be set together'), (start + '#' * 70000, 0o600, 'larger than'),
            (secret, 0o640, 'chmod 600'), (secret, 0o604, 'chmod 600'), (secret, 0o620, 'chmod 600'),
            (start + 'auth-jwt-token: hunter2', 0o644, 'chmod 600'), (start, 0o664, 'chmod go-w')):
        path = write(t, text, mode=mode)
        _, err, rc = ctl(t, 'get', 'k', ok=False)
        assert rc == 128 and f'cannot use the configuration file {path}: ' in err and reason in err, (text, err)
        assert 'hunter2' not in err
    assert 'chmod go-w' in fails(t, '--endpoints=b:1', 'get', 'k')
    ctl(t, 'version')
    os.mkfifo(t.dir / 'fifo')
    for value, reason in (('missing', 'missing: no such file'), ('fifo', 'not a regular file'), ('', 'CAIRNCTL_CONFIG is empty')):
        assert reason in fails(t, 'get', 'k', env={'CAIRNCTL_CONFIG': value})


def test_writes_do_not_reach_an_unexpected_cluster(t):
    s = t.server().start()
    path = write(t, {'endpoints': [s.url]})
    other_ca = f'--cacert={Certs(t).path("ca.crt")}'
    s.ctl('put', 'k', 'v')
    for value in ('', 'a"b'):
        assert 'ETCDCTL_ENDPOINTS is empty or malformed' in fails(t, 'del', 'k', env={'ETCDCTL_ENDPOINTS': value})
    fails(t, '--endpoints=', 'del', 'k')
    assert 'the cluster is ambiguous' in fails(t, other_ca, 'del', 'k')
    assert ctl(t, other_ca, 'get', 'k')[0] == 'k\nv\n'
    assert ctl(t, other_ca, 'del', 'k', env={'CAIRNCTL_CONFIG': path})[0] == '1\n'

    def on_terminal(*args):
        master, slave = pty.openpty()
        with open(master, 'rb', 0) as screen, open(slave, 'wb', 0) as terminal:
            subprocess.run([t.bin('cairnctl'), *args], env={'HOME': str(t.dir / 'home')}, stdout=terminal, stderr=terminal,
                           check=True, timeout=HANG_S)
            return screen.readline().decode()
    assert on_terminal('del', 'k') == f'Using the cluster at [{s.url}] from {path}\r\n'
    assert 'Using' not in on_terminal('lease', 'list')


def test_etcdctl_never_reads_the_file(t):
    for text in ('endpoints: [a:1]\nuser: u\n', 'malformed: ['):
        path = write(t, text)
        for env in ({}, {'CAIRNCTL_CONFIG': path}):
            found = settings_of(t, name='etcdctl', env=env)
            assert (found['ENDPOINTS'], found['USER']) == ('[127.0.0.1:2379]', '') and 'Configuration file' not in found
