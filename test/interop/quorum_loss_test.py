#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs `cairnutl recover` on the surviving member of an etcd 3.5, 3.6 or 3.7 cluster that lost quorum.

The same etcd version must be able to restore the recovered snapshot file.
"""
import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE))
import reference  # noqa: E402
from cairn_test import Skip, main  # noqa: E402
from cluster import Cluster  # noqa: E402
from lost_quorum import lose, recover, restore  # noqa: E402


def check_recovery(t, etcd, program):
    c = Cluster(t, binary=str(etcd)).start()
    survivor, revision = lose(c)
    inspected, recovered = recover(t, survivor.data_dir, t.dir / 'recovered.db')
    assert inspected['name'] == survivor.name, inspected
    assert (recovered['certain_revision'], recovered['revision']) == (revision, revision + 1), (recovered, revision)
    restore(t, c, recovered, program=program)
    for m in c.members:
        m.stop()


def test_recovers_etcd_data_directory(t):
    for version in reference.VERSIONS:
        try:
            tools = reference.programs(t.build, version)
        except reference.Missing as e:
            raise Skip(str(e))
        check_recovery(t.part(version), tools['etcd'], tools['etcdutl'])


def test_recovers_older_cairn_data_directory(t):
    if 'CAIRN_OLDER' not in os.environ:
        raise Skip('CAIRN_OLDER is not set')
    check_recovery(t, os.environ['CAIRN_OLDER'], 'cairnutl')


if __name__ == '__main__':
    main(globals())
