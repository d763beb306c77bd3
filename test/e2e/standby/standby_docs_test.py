# SPDX-License-Identifier: Apache-2.0
"""Runs the how-to pages about the standby on simulated machines."""
import json

import pytest

from cairn_test import ROOT, until
from operations import BUILT_IN, Run, covers

BACKUP, EVALUATE = 'how-to/back-up-existing-etcd.md', 'how-to/evaluate-with-standby.md'
MIGRATE, SECOND_SITE = 'how-to/migrate-through-standby.md', 'how-to/second-site.md'


def source_start(t, names, **site):
    r = Run(t, BUILT_IN, names=names, **site)
    r.members = ['m1']
    r.run(r.blocks('get-started/install.md', 1)[0], on=['admin', *names], cwd=str(ROOT))
    r.admin('cairnctl pki init; mkdir -p backups')
    r.at('m1', 'cairnctl install --join=m1=10.0.0.1 --pki=pki --bootstrap; cairnctl put /registry/one 1')
    return r


@pytest.mark.nightly
@covers(BACKUP, EVALUATE, MIGRATE)
def test_back_up_evaluate_and_migrate(t):
    r = source_start(t, ('m1', 'm4'), has_systemd=True)
    r.at('m4', 'mkdir -p /etc/default source; cp pki/member/ca.crt source; cp pki/admin.pem source/client.crt; '
               'cp pki/admin.pem source/client.key')
    *steps, read, status, restore = r.blocks(BACKUP, 6)
    r.run_all(steps)
    assert '/registry/one' in r.run(read)
    r.run_all([status, restore])
    assert json.loads(r.at('m4', 'cairnutl snapshot status -w json snapshot.db')[0])['revision'] >= 2
    r.run_all(r.blocks(EVALUATE, 2))
    r.run_all(r.blocks(MIGRATE, 3))
    r.at('m4', 'cairnctl put /registry/two 2; systemctl is-active cairn; test "$(systemctl show -P NRestarts cairn)" = 0')


@pytest.mark.nightly
@covers(SECOND_SITE)
def test_second_site(t):
    r = source_start(t, ('m1', 'm2', 'm3', 'm4'))
    configure, check, promote, finish, grow = r.blocks(SECOND_SITE, 5)
    r.run_all([configure, check])
    r.at('m1', 'systemctl stop cairn')
    r.run_all([promote, finish])
    r.run(grow)
    r.at('m3', grow.text)
    until('three voters', lambda: json.loads(r.at('m4', 'cairnctl standby status -w json')[0])['voters'] == 3, 120)
    assert '/registry/one' in r.at('m3', 'cairnctl get /registry/one')[0]
