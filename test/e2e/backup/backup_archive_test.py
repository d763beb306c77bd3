# SPDX-License-Identifier: Apache-2.0
"""Tests a bucket whose lifecycle rule has moved objects to an archive storage class."""
import pytest

from backups import put, run_backup, server
from cairn_test import HANG_S, until
from shell_restore import bootstrapped, lose_all, refused, restore_lost, value
from tiny_s3 import KEYS, TinyS3

CAUSE = 'the object is archived'


def backed_up(t):
    s3 = TinyS3(t)
    s = server(t, s3.url)
    s.env = KEYS
    put(s.start(), 'a')
    put(s, 'b')
    s.stop()
    return s3, s


def archive(s3, part):
    s3.archived = {name for name in list(s3.objects) if part in name}
    assert s3.archived


def test_an_archived_object_is_neither_corrupt_nor_missing(t):
    s3, _ = backed_up(t)
    before = set(s3.objects)
    for part in '/origin', '/image/', '/log/':
        archive(s3, part)
        for command in ['check'], ['get', 'point.db'], ['log', 'b']:
            if (part, command[0]) != ('/image/', 'log'):
                _, err, rc = run_backup(t, *command, s3.url, ok=False, env=KEYS)
                assert rc == 1 and CAUSE in err and part in err and 'credentials' not in err and 'rejected' not in err, err
    assert not [name for name in set(s3.objects) - before if name.endswith('-differs')]


@pytest.mark.nightly
@pytest.mark.parametrize('part', ['about', 'origin', 'image', 'log'])
def test_uploads_resume_when_the_object_is_readable(t, part):
    s3, s = backed_up(t)
    archive(s3, f'/{part}')
    s.start().ctl('put', 'c', '1')

    def status():
        return s.ctl('backup', 'status', ok=False)
    until('the status names the cause', lambda: CAUSE in ' '.join(status()[0].split()), 2 * HANG_S, status)
    assert 'corrupt' not in status()[0]
    s3.archived = set()
    until('a green status', lambda: status()[2] == 0, 2 * HANG_S, status)
    revision = put(s, 'd')
    out = run_backup(t, 'get', 'point.db', s3.url, env=KEYS)[0]
    assert f'restored revision {revision} ' in out and 'from timeline 1 ' in out, out


@pytest.mark.nightly
def test_a_restore_needs_the_origin_but_no_old_reservation(t):
    s3 = TinyS3(t)
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    c.ctl('backup', 'wait')
    lose_all(c)
    archive(s3, '/origin')
    refused(c.members[0], CAUSE, '--yes', '--to=latest')
    s3.objects[f'prod/restore-{2 * 10 ** 9:019}'] = b''
    archive(s3, '/restore-')
    restore_lost(c)
    assert value(c) == 'old' and c.json('get', 'k')['header']['revision'] == 4 * 10 ** 9
