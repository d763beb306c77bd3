# SPDX-License-Identifier: Apache-2.0
"""Tests --backup-encrypt-to. The repository is readable only with the private key of one of the certificates, either
by cairnctl or, as documented, by openssl and zstd alone. Modified objects are rejected.
"""
import json
import shutil
import time

import pytest

from backups import fast_cluster, key_pair, newest, put, restore_members, run_backup, wait_for_revision
from cairn_test import HANG_S, Skip, until

SECRET = 'the-password-of-everything-' * 8


def decrypt_with_openssl(t, key, files):
    """Decrypts and decompresses the files with the command from docs/reference/backup-format.md. Returns the output path."""
    out = t.dir / 'by-hand'
    line = f'for f in {" ".join(map(str, files))}; do openssl cms -decrypt -inform DER -inkey {key} -in $f; done'
    t.run(['sh', '-ec', f'({line}) | zstd -d > {out}'])
    return out


def test_only_the_key_reads_it(t):
    if shutil.which('openssl') is None or shutil.which('zstd') is None:
        raise Skip('openssl or zstd is not installed')
    rsa, rsa_key = key_pair(t, 'safe', ['rsa:2048'])
    ec, ec_key = key_pair(t, 'office', ['ec', '-pkeyopt', 'ec_paramgen_curve:P-256'])
    _, other_key = key_pair(t, 'other', ['rsa:2048'])
    repository = t.dir / 'store'
    repository.mkdir()
    url = f'file://{repository}'
    s = t.server(args=['--backup-to', url, '--backup-interval', '1s', '--backup-encrypt-to', f'{rsa},{ec}']).start()
    assert 'is not encrypted' not in s.log()
    # first a base backup, then the change log
    wait_for_revision(t, url, s.json('put', 'first', SECRET)['header']['revision'])
    wait_for_revision(t, url, s.json('put', 'secret', SECRET)['header']['revision'])  # ls needs no key
    s.stop()
    assert SECRET.encode() not in (repository / 'about').read_bytes()
    # unencrypted, because members read them
    objects = [f for f in repository.rglob('*') if f.is_file() and f.name not in ('about', 'origin', 'probe')]
    for f in objects:
        b = f.read_bytes()
        assert b[:1] == b'\x30' and SECRET.encode() not in b, f
    for key in (rsa_key, ec_key):
        file = t.dir / f'{key.name}.db'
        run_backup(t, 'get', file, url, '--key', key)
        t.run([str(t.bin('etcdutl')), 'snapshot', 'status', str(file)])
    for args, want in (((), 'it is encrypted: provide the private key with --backup-key'),
                       (('--key', other_key), f'it is encrypted to a different key than the one in {other_key}. Set --backup-key'),
                       (('--key', t.dir / 'missing'), 'No such file')):
        _, err, rc = run_backup(t, 'get', t.dir / 'none.db', url, *args, ok=False)
        assert rc != 0 and want in err, err
    base_backup = sorted(next(repository.glob('*/image/*')).iterdir())
    t.run([str(t.bin('etcdutl')), 'snapshot', 'status', str(decrypt_with_openssl(t, rsa_key, base_backup))])
    assert SECRET.encode() in b''.join(decrypt_with_openssl(t, ec_key, [f]).read_bytes() for f in repository.glob('*/log/*'))
    last = max(repository.glob('*/log/*'))
    b = bytearray(last.read_bytes())
    b[-40] ^= 4  # corrupt the content; the start of the object holds the key copy of the other recipient
    last.write_bytes(b)
    _, err, rc = run_backup(t, 'get', t.dir / 'none.db', url, '--key', rsa_key, ok=False)
    assert rc != 0 and 'corrupt' in err and last.name in err, err


def test_restored_with_the_key(t):
    crt, key = key_pair(t, 'safe', ['rsa:2048'])
    repository = t.dir / 'store'
    repository.mkdir()
    url = f'file://{repository}'
    s = t.server(args=['--backup-to', url, '--backup-interval', '1s', '--backup-encrypt-to', crt], name='m1').start()
    wait_for_revision(t, url, s.json('put', 'a', 'b')['header']['revision'])
    s.stop()
    shutil.rmtree(s.data_dir)
    restore_members(t, url, [s], '--backup-key', key)
    s.start()
    assert s.ctl('get', 'a', '--print-value-only')[0].strip() == 'b'
    s.stop()


def test_never_falls_back_to_plaintext(t):
    (t.dir / 'store').mkdir()
    url = f'file://{t.dir}/store'
    s = t.server(name='bad', args=['--backup-to', url, '--backup-encrypt-to', f'{t.dir}/missing.crt'])
    s.start(wait=False)
    assert s.process.wait(HANG_S) == 1 and f'cannot read {t.dir}/missing.crt' in s.log(), s.log()
    s = t.server(name='plain', args=['--backup-to', url]).start()
    lines = [json.loads(x) for x in s.log().splitlines() if x.startswith('{') and 'is not encrypted' in x]
    assert len(lines) == 1 and lines[0]['level'] == 'warn' and lines[0]['repository'] == url, lines
    s.stop()


@pytest.mark.nightly
def test_member_without_the_setting_does_not_upload(t):
    crt, key = key_pair(t, 'safe', ['rsa:2048'])
    c, url = fast_cluster(t)
    encrypting, *others = c.members
    encrypting.args = [f'--backup-encrypt-to={crt}']
    c.start()
    until('all members have compared their settings', lambda: c.ctl('backup', 'status', '-w', 'json', ok=False)[0].count('"encryption-mismatch"') == 3)
    revision = put(c, 'a')
    encrypting.kill()
    until('a write succeeds', lambda: others[0].ctl('put', 'secret', SECRET, ok=False)[2] == 0)
    time.sleep(8)  # a takeover needs less
    assert newest(t, url)[-1][0] == revision
    encrypting.start()
    wait_for_revision(t, url, revision + 1)
    run_backup(t, 'get', 'latest.db', url, '--key', key)
