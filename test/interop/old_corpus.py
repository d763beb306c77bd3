"""The histories of the data directories in test/data/old_etcd, and the program that regenerates them.

usage: PYTHONPATH=test/lib python3 test/interop/old_corpus.py [--build build] [NAME...]      (default: all)
"""
import argparse

import takeover
from cairn_test import ROOT, Test
from old_cluster import NO_SNAPSHOT, FixedCluster

DIRECTORY = ROOT / 'test/data/old_etcd'
DATA = [('grant_lease', 1), ('add_user', 'alice'), ('write', 10), ('compact',), ('write', 3)]
THREE = ('m1', 'm2', 'm3')
GROW_BY_LEARNERS = [('add_learner', 'm2'), ('promote', 'm2'), ('add_learner', 'm3'), ('promote', 'm3')]
# name: (history, how the members end)
CASES = {
    '3.4-long-log': ([('create', '3.4', NO_SNAPSHOT, *THREE), *DATA, ('fall_behind', 'm3'), ('fill_log', 10100), ('write', 5)], 'stop'),
    '3.4-restored': ([('create', '3.4', NO_SNAPSHOT, *THREE), *DATA, ('restore', 'm4', 'm5', 'm6'), ('write', 3)], 'stop'),
    '3.4-upgraded-to-3.5.9': ([('create', '3.4', 5, 'm1'), *DATA, *GROW_BY_LEARNERS, ('upgrade', '3.5.9')], 'kill'),
    '3.5.0-learner': ([('create', '3.5.0', 5, *THREE), *DATA, ('remove', 'm2'), ('add_learner', 'm4'), ('crash', 'm1')], 'kill'),
    '3.5.4-restored': ([('create', '3.5.4', NO_SNAPSHOT, *THREE), *DATA, ('restore', 'm4'), ('add_voter', 'm5')], 'stop'),
    '3.5.4-forced': ([('create', '3.5.4', NO_SNAPSHOT, *THREE), *DATA, ('force_new_cluster', 'm2')], 'kill'),
    '3.5.9-replaced': ([('create', '3.5.9', 20, *THREE), *DATA, ('remove', 'm1'), ('add_voter', 'm4'), ('fall_behind', 'm2'),
                        ('write', 25)], 'kill'),
    '3.5.16-promoted': ([('create', '3.5.16', NO_SNAPSHOT, 'm1'), *GROW_BY_LEARNERS, *DATA], 'stop'),
    '3.5.16-promoted-snapshot': ([('create', '3.5.16', 5, 'm1'), *GROW_BY_LEARNERS, *DATA], 'stop'),
    '3.5.16-updated': ([('create', '3.5.16', NO_SNAPSHOT, *THREE), ('update', 'm2'), ('update', 'm3'), *DATA], 'stop'),
    '3.5.16-forced-snapshot': ([('create', '3.5.16', 5, 'm1'), *GROW_BY_LEARNERS, *DATA, ('force_new_cluster', 'm3'),
                                ('add_voter', 'm4')], 'stop'),
    '3.5.16-upgraded-to-3.6.0': ([('create', '3.5.16', 5, 'm1'), ('add_voter', 'm2'), ('add_learner', 'm3'), ('promote', 'm3'), *DATA,
                                  ('upgrade', '3.6.0')], 'stop'),
}


def unpack(t, name):
    """Returns the directory of a sample, and reserves the address of its members for this test."""
    FixedCluster(t, name).lock_address()
    sample = t.part('sample').dir
    t.run(['tar', '-xJf', str(DIRECTORY / f'{name}.tar.xz'), '--no-same-owner', '-C', str(sample)])
    return sample


def regenerate(t, name):
    sample = takeover.generate(t, name, *CASES[name])
    cluster = takeover.Copy(t.part('sparse'), sample)  # in a copy, the WAL's preallocated space is a hole that tar skips
    DIRECTORY.mkdir(exist_ok=True)
    t.run(['tar', '-cJf', str(DIRECTORY / f'{name}.tar.xz'), '--sparse', '--owner=0', '--group=0', '-C', str(sample), 'expected.json',
           '-C', str(cluster.t.dir), *(m.data_dir.name for m in cluster.members)])


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('names', nargs='*')
    args = ap.parse_args()
    for name in args.names or CASES:
        print(name, flush=True)
        t = Test((ROOT / args.build).resolve(), name)
        try:
            regenerate(t, name)
        finally:
            t.close(keep=False)


if __name__ == '__main__':
    main()
