# SPDX-License-Identifier: Apache-2.0
"""Tests that a repository whose listing may be incomplete gives the exact newest revision or an error, never an older
revision.
"""
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from backups import put, repository, run_backup, server
from cairn_test import until
from shell_restore import bootstrapped, lose_all, restore_lost, value
from tiny_s3 import KEYS, TinyS3

VERSION_1 = ('list-type', 'start-after', 'continuation-token')


def without(*elements):
    return lambda xml: re.sub(rf'<({"|".join(elements)})>[^<]*</\1>', '', xml)


def reverse(xml):
    rows = re.findall('<Contents>.*?</Contents>', xml)
    return xml.replace(''.join(rows), ''.join(reversed(rows)))


# name: (settings of the server, text of the error; None if the restore must succeed)
SERVERS = {
    'correct': ({}, None),
    'one name per page': ({'page_size': 1}, None),
    'ignores start-after': ({'ignored_parameters': ['start-after']}, None),
    'version 1 with a single page': ({'ignored_parameters': VERSION_1, 'page_size': 1000}, None),
    'version 1': ({'ignored_parameters': VERSION_1}, 'no continuation token'),
    'version 1 without NextMarker': ({'ignored_parameters': VERSION_1, 'edit_listing': without('NextMarker')},
                                     'no continuation token'),
    'ignores the token too': ({'ignored_parameters': VERSION_1[1:]}, 'cannot prove'),
    'ignores the prefix': ({'ignored_parameters': ['prefix']}, 'prefix'),
    'ignores the delimiter': ({'ignored_parameters': ['delimiter']}, 'delimiter'),
    'no IsTruncated': ({'edit_listing': without('IsTruncated', 'NextContinuationToken')}, 'IsTruncated'),
    'reverse order': ({'edit_listing': reverse}, None),
    'incomplete body': ({'page_size': 1000, 'edit_listing': lambda xml: xml[:600]}, 'ends early'),
}


@pytest.mark.nightly
def test_s3_listing_is_complete_or_an_error(t):
    source = TinyS3(t)
    s = server(t, source.url)
    s.env = KEYS
    s.start()
    for i in range(20):
        revision = put(s, f'k{i}')

    def run(*args):
        return t.run([str(t.bin('cairnctl')), 'backup', *map(str, args)], ok=False, env=KEYS)

    until('the backup can be verified', lambda: run('check', source.url)[2] == 0)
    s.stop()

    def outcome(name):
        s3 = TinyS3(t)
        vars(s3).update({'objects': dict(source.objects), 'page_size': 7, **SERVERS[name][0]})
        return name, run('get', t.dir / f'{name}.db', s3.url), run('check', s3.url)

    with ThreadPoolExecutor(len(SERVERS)) as pool:  # a failing command waits between its retries
        outcomes = list(pool.map(outcome, SERVERS))
    for name, get, check in outcomes:
        if (text := SERVERS[name][1]) is None:
            assert f'restored revision {revision} ' in get[0] and check[2] == 0 and 'verified' in check[0], (name, get, check)
            continue
        for out, err, rc in get, check:
            assert rc != 0 and 'verified' not in out and text in err and 'ListObjectsV2' in err, (name, out, err)
        assert not (t.dir / f'{name}.db').exists()


def test_restore_from_a_server_that_lists_in_upload_order(t):
    s3 = TinyS3(t)
    s3.sorts = False
    c = bootstrapped(t, 1, CAIRN_BACKUP_TO=s3.url, CAIRN_BACKUP_INTERVAL='1s', **KEYS)
    c.ctl('backup', 'wait')
    s3.objects.update({f'prod/restore-{n * 10 ** 9:019}': b'' for n in (4, 8, 6, 2)})
    s3.page_size = 3
    restore_lost(lose_all(c))
    assert value(c) == 'old' and c.json('get', 'k')['header']['revision'] == 10 ** 10
    assert not [path for _, path, _ in s3.requests if re.search('prefix=prod%2F(&|$)', path) and 'delimiter' not in path]


def test_a_name_out_of_order_hides_no_segment(t):
    """A distrust record sorts after the segments that are uploaded later. It may be the last name of a page."""
    s3 = TinyS3(t)
    s = server(t, s3.url)
    s.env = KEYS
    s.start()
    for i in range(4):
        revision = put(s, f'k{i}')
    s.stop()
    objects = sorted(s3.objects.items())
    s3.sorts, s3.page_size = False, 2
    for i, (name, _) in enumerate(objects):
        if '/log/' in name:
            s3.objects = dict([*objects[:i], (name.rpartition('/')[0] + '/last', b''), *objects[i:]])
            assert f'restored revision {revision} ' in run_backup(t, 'get', f'{i}.db', s3.url, env=KEYS)[0]


def test_a_broken_link_does_not_hide_objects(t):
    """The target of a link may be on a volume that is not mounted."""
    path, url = repository(t)
    s = server(t, url).start()
    put(s, 'a')
    revision = put(s, 'b')
    s.kill()
    timeline, = path.glob('0001-*')
    for link in timeline / 'log', timeline:
        link.rename(t.dir / 'moved')
        for target in t.dir / 'unmounted', link.name:
            link.symlink_to(target)
            out, err, rc = run_backup(t, 'get', 'point.db', url, ok=False)
            assert rc != 0 and 'symbolic link' in err, (link, target, out, err)
            link.unlink()
        (t.dir / 'moved').rename(link)
    assert f'restored revision {revision} ' in run_backup(t, 'get', 'point.db', url)[0]
    for segment in list(timeline.glob(f'log/*{revision}-*')):
        segment.unlink()
        segment.symlink_to(t.dir / 'unmounted')
    out, err, rc = run_backup(t, 'get', 'older.db', url, ok=False)
    assert rc != 0, (out, err)
