# SPDX-License-Identifier: Apache-2.0
"""Tests what `cairnctl restore --to latest` reads after the fence. backup_model_test compares the result with a full read."""
import pytest

from cairn_test import until
from shell_restore import REJOIN, Command, bootstrapped, value
from tiny_s3 import KEYS, TinyS3


@pytest.mark.parametrize('is_distrusted', [False, True])
def test_only_new_segments_are_read_if_that_is_exact(t, is_distrusted):
    s3 = TinyS3(t)
    c = bootstrapped(t, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    m1, m2, m3 = c.members
    c.ctl('put', 'deleted', '1')
    c.ctl('backup', 'wait')
    # m2 can stop with a log entry that it has not applied, which the command would ask about. The last line checks the data.
    restore = Command(m1, 'restore', '--yes', '--allow-older', '--to=latest', '--drop-leases', AWS_ACCESS_KEY_ID='command')
    restore.expect(REJOIN)
    until('the old cluster takes a write', lambda: m2.ctl('put', 'k', 'new', ok=False)[2] == 0)
    m2.ctl('del', 'deleted')
    m2.ctl('put', 'leased', '1', '--lease', m2.ctl('lease', 'grant', '600')[0].split()[1])
    m2.ctl('backup', 'wait')
    restore.rejoin([m2])
    if is_distrusted:  # a member that has uploaded nothing
        log = next(name for name in list(s3.objects) if '/log/' in name).rpartition('/')[0]
        s3.objects[f'{log}/distrust-{1:016}-{1:019}-{9:019}-20260101T000000Z'] = b''
    out = restore.rejoin([m3]).wait()
    reads = [path for _, path, headers in list(s3.requests)
             if 'Credential=command/' in headers['Authorization'] and '?' not in path and path.endswith('.zst')]
    assert ('must be read again' in out) == (len(reads) > len(set(reads))) == is_distrusted, (out, reads)
    assert [value(c, key) for key in ('k', 'deleted', 'leased')] == ['new', '', '']


def test_a_deleted_user_does_not_return_unannounced(t):
    s3 = TinyS3(t)
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    c.ctl('user', 'add', 'former', '--no-password')
    c.ctl('put', 'k', '1')
    c.ctl('backup', 'wait')
    s3.reject = lambda request, _: (503, b'') if request.command == 'PUT' and '/log/' in request.path else None
    c.ctl('user', 'delete', 'former')
    assert 'with changed users or roles' in Command(c.members[0], 'restore', '--yes', '--to=latest').wait(1)
