# SPDX-License-Identifier: Apache-2.0
"""Checks the expectations of test/e2e/security/system_roots_test.py against etcd's own etcdctl."""
from system_roots import VARIABLE_CASES, Site


def test_variables(t):
    Site(t, t.reference('3.7')['etcdctl']).check(VARIABLE_CASES)


def test_default_locations(t):
    Site(t, t.reference('3.7')['etcdctl']).check_defaults()
