"""Cairn takes over the data directories in test/data/old_etcd, which old etcd releases wrote."""
import pytest

import old_corpus
import takeover


@pytest.mark.nightly
@pytest.mark.parametrize('name', old_corpus.CASES)
def test_takeover(t, name):
    """Needs no etcd: the expected results are stored with the directories."""
    takeover.check_cairn(t, old_corpus.unpack(t, name), snapshot_count=10000)


@pytest.mark.parametrize('snapshot_count', [5, 10000])
@pytest.mark.parametrize('name', old_corpus.CASES)
def test_return_to_etcd(t, name, snapshot_count):
    takeover.check_cairn_and_return(t, old_corpus.unpack(t, name), snapshot_count)
