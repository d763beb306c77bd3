# SPDX-License-Identifier: Apache-2.0
"""Tests that `backup check` is a dry run of `cairnctl restore`."""
import email.utils
import re
import time

import pytest

from backups import put, repository, rfc3339, run_backup, server, snapshot_restore
from tiny_s3 import KEYS, Handler, TinyS3


def test_check_takes_the_steps_of_a_restore(t):
    s3 = TinyS3(t)
    s = server(t, s3.url)
    s.env = KEYS
    s.start()
    for key in 'abc':
        revision = put(s, key)
    s.stop()

    def check(**options):
        result = run_backup(t, 'check', s3.url, env=KEYS, **options)
        return result

    s3.reject = lambda handler, body: handler.command != 'GET' and (403, b'<Error><Code>AccessDenied</Code></Error>')
    out, err, _ = check()
    assert 'needs write access' in err, err
    assert f'test restore to latest: revision {revision}\n' in out and 'backup verified' in out, out
    at, reached = re.search(r'test restore to (\S+Z): revision (\d+)', out).groups()
    assert f'restored revision {reached} ' in run_backup(t, 'get', 'point.db', s3.url, '--to', at, env=KEYS)[0]

    s3.reject = lambda handler, body: None
    assert run_backup(t, 'check', s3.url, '--timeline=2', env=KEYS, ok=False)[2] == 1
    s3.objects[f'prod/restore-{2 ** 53 - 1:019}'] = b''
    out, err, rc = check(ok=False)
    assert rc == 1 and 'too high' in err and 'verified' not in out, (out, err)
    assert not [name for name in s3.objects if name.endswith('-differs')]  # a new base backup would not help


def test_check_selects_the_timeline_as_a_restore_does(t, monkeypatch):
    s3 = TinyS3(t)

    def write(s, key):
        s.env = KEYS
        put(s.start(), key)
        s.stop()

    with monkeypatch.context() as patch:
        patch.setattr(Handler, 'date_time_string', lambda *_: email.utils.formatdate(time.time() + 86400, usegmt=True))
        write(server(t, s3.url), 'old')
    assert 'dated in the future' in run_backup(t, 'get', 'point.db', s3.url, env=KEYS)[0]
    s = server(t, s3.url, name='restored')
    snapshot_restore(t, 'point.db', s, '--bump-revision=1000000000', '--mark-compacted')
    write(s, 'new')
    for command in ['get', 'refused.db', s3.url, '--to', rfc3339(time.time() + 5)], ['check', s3.url]:
        out, err, rc = run_backup(t, *command, env=KEYS, ok=False)
        assert rc != 0 and 'both cover that time' in err, (out, err)
    assert 'backup verified' in run_backup(t, 'check', s3.url, '--timeline=2', env=KEYS)[0]


@pytest.mark.nightly
def test_a_time_that_is_not_recorded_is_no_corruption(t):
    path, url = repository(t)
    s = server(t, url).start()
    put(s, 'a')
    s.stop()
    args, s.args = s.args, []
    s.start().ctl('put', 'unrecorded', '1')
    s.stop()
    time.sleep(30)  # the middle of the change log, which the check tries first
    s.args = args
    put(s.start(), 'b')
    s.stop()
    out = run_backup(t, 'check', url)[0]
    assert re.search(r'test restore to \S+Z: revision', out) and not list(path.glob('*/check/*-differs')), out
