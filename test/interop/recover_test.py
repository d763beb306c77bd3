# SPDX-License-Identifier: Apache-2.0
"""Runs `cairnutl recover` on the surviving member of an etcd 3.5, 3.6 or 3.7 cluster that lost quorum.

The same etcd version must be able to restore the recovered snapshot file.
"""

import reference
from cluster import Cluster
from lost_quorum import lose, recover, restore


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
        tools = reference.programs(t.build, version)
        check_recovery(t.part(version), tools['etcd'], tools['etcdutl'])


def test_recovers_older_cairn_data_directory(t):
    check_recovery(t, t.previous_release(), 'cairnutl')
