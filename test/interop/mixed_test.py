# SPDX-License-Identifier: Apache-2.0
"""Runs Cairn and etcd in one cluster: the 20 rows of peer-protocol 7, then migrations under load and back.

The rows run with etcd 3.5, 3.6 and 3.7 (never 3.7 together with 3.5), with one or two Cairn members out of three,
with and without TLS, and with a leader of either kind. At the end of each cluster's run, HashKV and the decoded
buckets must be equal on all members.

    pytest test/interop/mixed_test.py -k '3.6 and small and (row_7 or row_8 or end)' --keep
"""
import pytest

import mixed_shared_rows as rows
import mixed_standalone_rows as special
import reference
from cairn_test import Test
from mixed import MixedCluster

FIRST = [rows.row_1_ids, rows.row_2_status, rows.row_3_operations, rows.row_3_leases,
         rows.row_3_leases_led_by_cairn, rows.row_4_reads]
LOADED = [*FIRST, rows.row_5_writers, rows.row_6_kill]
SMALL = [rows.row_7_snapshot_to_cairn, rows.row_8_snapshot_from_cairn, rows.row_9_membership,
         rows.row_10_removal, rows.row_11_wrong_member_list, rows.row_16_rejections,
         rows.row_14_no_space, rows.row_14_alarm_clears_automatically]
TWO = [rows.row_7_snapshot_to_cairn, rows.row_8_snapshot_from_cairn, rows.row_9_membership]
MARKS = {'3.7-1+2-plain': pytest.mark.nightly, '3.7-2+1-TLS-small-snapshots': pytest.mark.ci}


def shared_clusters(version):
    """Returns a list of (name, cluster options, rows to run on that cluster)."""
    joined = 'new' if version == '3.7' else 'join'
    return [
        ('1+2-plain', {'kinds': 'ece', 'how': 'dir'}, LOADED),
        ('2+1-TLS', {'kinds': 'ecc', 'how': joined, 'is_tls': True}, LOADED),
        ('2+1-plain', {'kinds': 'ecc', 'how': 'dir'}, FIRST),
        ('1+2-TLS', {'kinds': 'eec', 'how': joined, 'is_tls': True}, FIRST),
        ('1+2-small-snapshots', {'kinds': 'ece', 'how': 'dir', 'snapshots': True}, SMALL),
        ('2+1-TLS-small-snapshots', {'kinds': 'ecc', 'how': 'dir', 'snapshots': True, 'is_tls': True}, TWO),
    ]


def end(c):
    """HashKV and the decoded buckets are equal on all members."""
    c.finish()


def shared_cases():
    for version in reference.VERSIONS:
        for name, options, todo in shared_clusters(version):
            label = f'{version}-{name}'
            for row in [*todo, end]:
                yield pytest.param(label, version, options, row, id=f'{label}-{row.__name__}',
                                   marks=MARKS.get(label, ()))


class SharedCluster:
    """The cluster that consecutive rows with the same label share. A new one is started after a failure."""

    def __init__(self, build, keep):
        self.build, self.keep = build, keep
        self.label = self.t = self.cluster = None

    def run(self, label, version, options, row):
        try:
            if label != self.label:
                self.close()
                self.label, self.t = label, Test(self.build, f'mixed-{label}')
                self.cluster = MixedCluster(self.t, version, **options).up()
            row(self.cluster)
        except Exception:
            self.close(self.keep)
            raise

    def close(self, keep=False):
        if self.t is not None:
            self.t.close(keep)
            if keep:
                print(f'kept the files in {self.t.dir}')
        self.label = self.t = self.cluster = None


@pytest.fixture(scope='module')
def shared(request, build):
    cluster = SharedCluster(build, request.config.getoption('--keep'))
    yield cluster
    cluster.close()


@pytest.mark.parametrize('version, row', [(version, row) for version in reference.VERSIONS for row in special.ROWS
                                          if version in special.VERSIONS.get(row, [version])])
def test_standalone(t, version, row):
    row(t, version)


@pytest.mark.parametrize('label, version, options, row', list(shared_cases()))
def test_shared(shared, label, version, options, row):
    shared.run(label, version, options, row)
