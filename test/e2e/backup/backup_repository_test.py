# SPDX-License-Identifier: Apache-2.0
"""Tests repositories in realistic environments: shared between users, containing symbolic links, on a file system
that cannot sync directories, and on S3 with the settings of the AWS SDKs.
"""
import base64
import json
import os
import select
import shutil
import socket
import socketserver
import stat
import subprocess
import threading

import pytest

from backups import cluster, run_backup, start_with_backup
from cairn_test import HANG_S, ROOT, Skip, free_port, until
from tiny_s3 import KEYS, TinyS3

GROUP = 61000


# ---- directories ----

def test_members_with_different_uids(t):
    if os.getuid() != 0 or not shutil.which('setpriv'):
        raise Skip('needs root and setpriv')
    c, url = cluster(t, interval_s=1)
    repository = t.dir / 'store'
    t.dir.chmod(0o755)
    os.chown(repository, 0, GROUP)
    repository.chmod(0o775)  # no setgid bit
    binary = shutil.copy(t.bin('cairn'), t.dir)
    for uid, m in enumerate(c.members, GROUP + 1):
        m.data_dir.mkdir(mode=0o700)
        os.chown(m.data_dir, uid, uid)
        m.binary, m.prefix = binary, ['setpriv', f'--reuid={uid}', f'--regid={uid}', f'--groups={GROUP}']
    c.start()
    uploader = until('a healthy status', lambda: (r := c.ctl('backup', 'status', '-w', 'json', ok=False))[2] == 0 and
                     json.loads(r[0])['shipper'])
    rest = [m for m in c.members if m.name != uploader]
    next(m for m in c.members if m.name == uploader).stop()
    c.ctl('put', 'a', '1', members=rest)
    rest[0].ctl('backup', 'wait', timeout=HANG_S)
    for m in rest:
        m.stop()
    files = [(f, f.stat()) for f in repository.rglob('*') if not f.name.startswith('.')]
    assert len({s.st_uid for f, s in files if f.parent.name == 'log'}) > 1
    for f, s in files:
        assert (s.st_gid, stat.S_IMODE(s.st_mode)) == (GROUP, 0o770 if f.is_dir() else 0o660), (f, s)
    tool = shutil.copy(t.bin('cairnctl'), t.dir)
    for m in c.members:
        t.run([*m.prefix, tool, 'backup', 'get', str(m.data_dir / 'point.db'), url])


def test_a_private_directory_stays_private(t):
    s, _ = start_with_backup(t)
    s.stop()
    (t.dir / 'store').chmod(0o707)
    s.start()
    s.ctl('backup', 'wait')
    s.stop()
    newest = max((t.dir / 'store').glob('*/log/*'))
    assert [stat.S_IMODE(f.stat().st_mode) for f in (newest, newest.parent)] == [0o600, 0o700]


@pytest.mark.nightly
def test_links_inside_are_not_followed(t):
    s, url = start_with_backup(t)
    s.ctl('put', 'a', '1')
    s.ctl('backup', 'wait')
    s.stop()
    repository, outside = t.dir / 'store', t.dir / 'outside'
    (repository / 'stray').symlink_to('/etc')
    (repository / 'loop').symlink_to('loop')
    run_backup(t, 'get', 'good.db', url)
    for i, moved in enumerate([min(repository.glob('0*/image/*/*')), next(repository.glob('0*')),
                               next(repository.glob('0*/log'))]):
        moved.rename(outside)
        moved.symlink_to(outside)
        _, err, rc = run_backup(t, 'get', f'{i}.db', url, ok=False)
        assert rc != 0 and 'symbolic link' in err and not (t.dir / f'{i}.db').exists(), (moved, err)
        if moved.name != 'log':
            moved.unlink()
            outside.rename(moved)
    before = sorted(outside.iterdir())
    s.start()
    s.ctl('put', 'a', '2')
    until('the symbolic link is reported', lambda: 'symbolic link' in s.ctl('backup', 'status', ok=False)[0])
    assert sorted(outside.iterdir()) == before


NO_DIRECTORY_SYNC = r'''
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <stdio.h>
#include <string.h>
int fsync(int fd)
{
    char link[64], path[4096] = "";
    struct stat st;
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, "/smb") && fstat(fd, &st) == 0 && S_ISDIR(st.st_mode)) {
        errno = EINVAL;
        return -1;
    }
    return (int)syscall(SYS_fsync, fd);
}
'''


def test_directories_that_cannot_be_synced(t):
    t.run(['cc', '-shared', '-fPIC', '-o', 'nosync.so', '-x', 'c', '-'], input=NO_DIRECTORY_SYNC)
    env = {'LD_PRELOAD': str(t.dir / 'nosync.so'), 'ASAN_OPTIONS': 'verify_asan_link_order=0'}
    (t.dir / 'smb').mkdir()
    s = t.server(args=['--backup-to', f'file://{t.dir}/smb', '--backup-interval', '1s'])
    s.env = env
    s.start()
    s.ctl('snapshot', 'save', 'smb/saved.db', env=env)
    s.ctl('backup', 'wait', timeout=HANG_S)
    s.ctl('backup', 'get', 'smb/point.db', env=env)
    bad = t.server(name='bad', data_dir=t.dir / 'smb/data')
    bad.env = env
    bad.start(wait=False)
    assert bad.process.wait(HANG_S) != 0 and 'invalid argument' in bad.log().lower(), bad.log()


# ---- S3 ----

class Tunnel(socketserver.StreamRequestHandler):
    """An HTTP proxy that supports only CONNECT and connects every host name to loopback."""

    def handle(self):
        head = list(iter(lambda: self.rfile.readline().decode().strip(), ''))
        self.server.heads.append(head)
        if 'Proxy-Authorization: Basic ' + base64.b64encode(b'me:p@ss').decode() not in head:
            self.wfile.write(b'HTTP/1.1 407 Proxy Authentication Required\r\nContent-Length: 0\r\n\r\n')
            return
        with socket.create_connection(('127.0.0.1', int(head[0].split()[1].split(':')[1]))) as server:
            self.wfile.write(b'HTTP/1.1 200 Connection established\r\n\r\n')
            other = {server: self.connection, self.connection: server}
            while (ready := select.select(list(other), [], [], HANG_S)[0]) and (data := ready[0].recv(65536)):
                other[ready[0]].sendall(data)


def ls(t, url, **env):
    """(exit status, standard error), without the proxy settings of the machine that runs the test."""
    clean = dict.fromkeys(['HTTP_PROXY', 'HTTPS_PROXY', 'NO_PROXY', 'http_proxy', 'https_proxy', 'no_proxy', 'AWS_CA_BUNDLE'], '')
    _, err, rc = t.run([str(t.bin('cairnctl')), 'backup', 'ls', url], ok=False, env={**clean, 'HOME': str(t.dir), **env})
    return rc, err


@pytest.mark.nightly
def test_https_proxy_and_ca_bundle(t):
    certs = t.dir / 'certs'
    subprocess.run([str(ROOT / 'tools/setup/certs.sh'), str(certs), ''], check=True)
    s3 = TinyS3(t, certs)
    proxy = socketserver.ThreadingTCPServer(('127.0.0.1', free_port()), Tunnel)
    proxy.heads, proxy.daemon_threads = [], True
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    t.at_end.append(proxy.shutdown)
    at = f'127.0.0.1:{proxy.server_address[1]}'
    env = {**KEYS, 'AWS_CA_BUNDLE': str(certs / 'ca.crt'), 'HTTPS_PROXY': f'http://me:p%40ss@{at}'}
    assert ls(t, s3.url, **env, NO_PROXY='127.0.0.0/8') == (0, '') and not proxy.heads
    assert ls(t, s3.url, **env) == (0, '') and proxy.heads[0][0] == f'CONNECT 127.0.0.1:{s3.server_port} HTTP/1.1'
    assert not any('Proxy-Authorization' in headers for _, _, headers in s3.requests)
    for url, change, text in ((s3.url, {'HTTPS_PROXY': f'me:HUSH@{at}'}, '407'), (s3.url, {'AWS_CA_BUNDLE': ''}, 'certificate'),
                              (s3.url, {'AWS_CA_BUNDLE': '/missing'}, 'AWS_CA_BUNDLE'),
                              (s3.url.replace('127.0.0.1', 'other.invalid'), {}, 'certificate')):
        rc, err = ls(t, url, **{**env, **change})
        assert rc != 0 and text in err and 'HUSH' not in err, (change, err)


def test_http_proxy(t):
    s3 = TinyS3(t)
    assert ls(t, 's3://backups/prod?endpoint=http://s3.invalid:80', **KEYS, http_proxy=s3.endpoint) == (0, '')
    _, target, headers = s3.requests[0]
    assert target.startswith('http://s3.invalid/backups') and headers['Host'] == 's3.invalid', target


def test_profile_endpoint_and_encryption(t):
    s3 = TinyS3(t)
    (t.dir / '.aws').mkdir()
    (t.dir / '.aws/config').write_text('[profile backup]\nregion = moon-1\n')
    (t.dir / '.aws/credentials').write_text('[backup]\naws_access_key_id = PROFILE\naws_secret_access_key = s\n')
    s = t.server(args=['--backup-to', 's3://backups/prod?sse=aws:kms&sse-kms-key-id=alias/b', '--backup-interval', '1s'])
    s.env = {'HOME': str(t.dir), 'AWS_PROFILE': 'backup', 'AWS_ENDPOINT_URL_S3': s3.endpoint, 'AWS_ACCESS_KEY_ID': ''}
    s.start()
    s.ctl('backup', 'wait')
    for method, _, h in list(s3.requests):
        assert 'Credential=PROFILE/' in h['Authorization'] and '/moon-1/' in h['Authorization']
        encryption = h['x-amz-server-side-encryption'], h['x-amz-server-side-encryption-aws-kms-key-id']
        assert encryption == (('aws:kms', 'alias/b') if method == 'PUT' else (None, None))
    assert 'newest' in s.ctl('backup', 'ls', env=KEYS)[0]  # the endpoint comes from the cluster
    s.stop()
    s.env['AWS_ENDPOINT_URL_S3'] = 'no url'
    s.start()  # the member serves clients anyway
    assert 'AWS_ENDPOINT_URL' in s.ctl('backup', 'status', ok=False)[0]


def test_imds_v1(t):
    s3, imds = TinyS3(t), TinyS3(t)
    keys = json.dumps({'AccessKeyId': 'MACHINE', 'SecretAccessKey': 's', 'Token': 't'}).encode()
    imds.reject = lambda h, body: (403, b'') if h.command == 'PUT' else (200, b'role' if h.path.endswith('/') else keys)
    env = {'AWS_EC2_METADATA_SERVICE_ENDPOINT': imds.endpoint, 'AWS_ACCESS_KEY_ID': ''}
    assert ls(t, s3.url, **env) == (0, '') and 'MACHINE/' in s3.requests[0][2]['Authorization']
    assert ls(t, s3.url, **env, AWS_EC2_METADATA_V1_DISABLED='true')[0] != 0
    answer, never = imds.reject, threading.Event()
    # simulates the hop limit: the token response never arrives
    imds.reject = lambda h, body: h.command == 'PUT' and never.wait(HANG_S) or answer(h, body)
    assert ls(t, s3.url, **env) == (0, '')


def test_one_501_drops_no_safeguard(t):
    s3 = TinyS3(t)
    once = [(501, b'')]
    s3.reject = lambda h, body: h.command == 'PUT' and once and once.pop()
    s = t.server(args=['--backup-to', s3.url, '--backup-interval', '1s'])
    s.env = KEYS
    s.start()
    s.ctl('backup', 'wait')
    assert not once and all(h['If-None-Match'] and h['x-amz-checksum-sha256'] for m, _, h in list(s3.requests) if m == 'PUT')
    s3.reject = lambda h, body: 'If-None-Match' in h.headers and (501, b'')
    s.ctl('backup', 'wait')
    assert 'rejects If-None-Match' in s.log() and 'does not support conditional writes' in s.ctl('backup', 'status')[0]
    accepted = [h for m, _, h in list(s3.requests) if m == 'PUT' and 'If-None-Match' not in h]
    assert accepted and all(h['x-amz-checksum-sha256'] for h in accepted)
    assert 'rejects x-amz-checksum-sha256' not in s.log()
