#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Runs the official Go client (client/checks.go) against Cairn and etcd and compares the results.

Covers puts, all range options, revisions, transactions, errors, large values, concurrent clients, maintenance,
leases, watches, locks and elections.
"""
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
sys.path.insert(0, str(HERE))
import reference  # noqa: E402
import client_comparison  # noqa: E402
from cairn_test import Skip  # noqa: E402


def command(t):
    try:
        return [str(reference.client(t.build)), 'checks']
    except reference.Missing as e:
        raise Skip(str(e))


if __name__ == '__main__':
    client_comparison.main(command)
