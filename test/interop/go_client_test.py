# SPDX-License-Identifier: Apache-2.0
"""Runs the official Go client (client/checks.go) against Cairn and etcd and compares the results.

Covers puts, all range options, revisions, transactions, errors, large values, concurrent clients, maintenance,
leases, watches, locks and elections.
"""
import pytest

import reference
import client_comparison
from cairn_test import Skip


def command(t):
    try:
        return [str(reference.client(t.build)), 'checks']
    except reference.Missing as e:
        raise Skip(str(e))


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_results_match_etcd(t, version):
    client_comparison.compare(t, command(t), version)
