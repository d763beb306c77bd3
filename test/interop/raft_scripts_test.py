"""Cairn's Raft passes the golden scripts of go.etcd.io/raft/v3, in the version that etcd-3.7/go.mod names."""
import json
import subprocess

import pytest

import reference
from cairn_test import PROXY_ENV, environment


@pytest.mark.ci
def test_etcd_raft_scripts(t):
    download = subprocess.run(['go', 'mod', 'download', '-json', 'go.etcd.io/raft/v3'], cwd=reference.HERE / 'etcd-3.7',
                              capture_output=True, text=True, env=environment(PROXY_ENV))
    assert download.returncode == 0, download.stdout + download.stderr
    out = t.run([str(t.build / 'test/unit/raft' / 'raft_golden_test'), json.loads(download.stdout)['Dir']])[0]
    assert out.count('[       OK ] test_etcd_') == 3, out
