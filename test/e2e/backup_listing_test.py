# SPDX-License-Identifier: Apache-2.0
"""Tests that a repository whose listing may be incomplete gives the exact newest revision or an error, never an older
revision.
"""
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from backups import put, repository, run_backup, server
from cairn_test import until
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
    'reverse order': ({'edit_listing': reverse}, 'order'),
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
