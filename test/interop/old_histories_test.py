"""Cairn takes over clusters that old etcd releases have run through random histories, and hands them back.

OLD_HISTORIES is the number of histories (default 50), and OLD_HISTORIES_FROM is the first seed (default 1).
"""
import os
import random

import pytest

import takeover
from cairn_test import Skip
from old_cluster import random_history

FIRST_SEED = int(os.environ.get('OLD_HISTORIES_FROM', 1))
COUNT = int(os.environ.get('OLD_HISTORIES', 50))


@pytest.mark.parametrize('seed', range(FIRST_SEED, FIRST_SEED + COUNT))
def test_history(t, seed):
    rng = random.Random(f'takeover {seed}')
    history, ending, snapshot_count = random_history(seed), rng.choice(['kill', 'stop']), rng.choice([5, 10000])
    print(f'seed {seed}: {history}, ended by {ending}; Cairn runs with --snapshot-count={snapshot_count}')
    try:
        sample = takeover.generate(t, f'seed-{seed}', history, ending)
    except takeover.EtcdFault as e:
        print(e)
        raise Skip(f'etcd itself fails on history {seed}: {" ".join(str(e).splitlines()[:2])[:300]}') from e
    takeover.check_cairn_and_return(t, sample, snapshot_count)
