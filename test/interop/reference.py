"""Builds the reference etcd binaries and the Go test clients into build/interop.

Needs Go and the module proxy, and raises Missing with the reason if a build is not possible. CAIRN_REFERENCE can
name a directory of prebuilt binaries: <dir>/etcd-3.5/bin/etcd and so on.

usage: python3 test/interop/reference.py [--build build] VERSION...      (builds them and prints their directories)
"""
import argparse
import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
from cairn_test import OUTER_ENV, PROXY_ENV, environment

VERSIONS = ['3.5', '3.6', '3.7']  # a current patch release of each
OLD_RELEASES = ['3.5.0', '3.5.4', '3.5.9', '3.5.16', '3.6.0']  # these have bugs that leave traces in a data directory
PROGRAMS = {'etcd': 'server', 'etcdctl': 'etcdctl', 'etcdutl': 'etcdutl'}

PREVIOUS_RELEASE = '07dfa379'  # the commit of Cairn 0.4.0


class Missing(unittest.SkipTest):
    """A program cannot be built. pytest reports a skip, which tools/test/run_tests.py counts as a failure."""


def go_build(directory, out, package):
    if shutil.which('go') is None:
        raise Missing('Go is not installed')
    partial = out.with_name(f'{out.name}.{os.getpid()}')  # a parallel test must not run an incomplete program
    out.parent.mkdir(parents=True, exist_ok=True)
    with open(out.with_name(f'.{out.name}.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # a parallel test then finds the packages in Go's cache
        # The compiler is faster with less garbage collection, and the linker without DWARF.
        r = subprocess.run(['go', 'build', '-buildvcs=false', '-ldflags=-w', '-o', str(partial), package], cwd=directory,
                           capture_output=True, text=True, timeout=1500, env=environment(PROXY_ENV, {'GOGC': '400'}))
    if r.returncode != 0:
        raise Missing(f'go build {package} in {directory.name}: {r.stderr.strip()[-300:]}')
    partial.replace(out)


def is_stale(program, directory):
    return program.stat().st_mtime < max(f.stat().st_mtime for f in directory.iterdir())


def programs(build, version):
    """Returns {'etcd': path, 'etcdctl': path, 'etcdutl': path} for one version, building missing and outdated binaries.

    The OLD_RELEASES have no etcdctl.
    """
    names = [name for name in PROGRAMS if name != 'etcdctl' or version not in OLD_RELEASES]
    reference_dir = OUTER_ENV.get('CAIRN_REFERENCE')
    bin_dir = (pathlib.Path(reference_dir) if reference_dir else build / 'interop') / f'etcd-{version}' / 'bin'
    bin_dir.mkdir(parents=True, exist_ok=True)
    for name in names:
        if not (bin_dir / name).exists() or not reference_dir and is_stale(bin_dir / name, HERE / f'etcd-{version}'):
            go_build(HERE / f'etcd-{version}', bin_dir / name, f'go.etcd.io/etcd/{PROGRAMS[name]}/v3')
    return {name: bin_dir / name for name in names}


def previous_cairn(build):
    """Returns the path of the previous release's server, beside its tools. The first use builds it from the git history."""
    tree = build / 'interop' / f'cairn-{PREVIOUS_RELEASE}'
    tree.mkdir(parents=True, exist_ok=True)
    with open(tree.with_suffix('.lock'), 'w') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (tree / 'is-built').exists():
            for command in (['git', '-C', HERE.parent.parent, 'archive', '-o', tree / 'source.tar', PREVIOUS_RELEASE],
                            ['tar', 'xf', 'source.tar'], ['make', 'programs']):
                r = subprocess.run(command, cwd=tree, capture_output=True, text=True, timeout=3000,
                                   env=environment({k: v for k, v in OUTER_ENV.items() if k.startswith('GIT_CONFIG')}))
                if r.returncode != 0:
                    raise Missing(f'cannot build the previous release, which needs the whole git history: {(r.stdout + r.stderr)[-300:]}')
            (tree / 'is-built').touch()
    return tree / 'build' / 'bin' / 'cairn'


def build_go_client(build, directory, name):
    """Returns the path of one of the Go test clients. Rebuilds it if its source is newer."""
    out = build / 'interop' / name
    out.parent.mkdir(parents=True, exist_ok=True)
    if not out.exists() or is_stale(out, directory):
        go_build(directory, out, '.')
    return out


def client(build):
    return build_go_client(build, HERE / 'client', 'interop-client')


def kube_client(build):
    return build_go_client(build, HERE / 'kube' / 'client', 'kube-client')


def main():
    ap = argparse.ArgumentParser()
    ap.add_argument('--build', default='build')
    ap.add_argument('versions', nargs='+', choices=VERSIONS + OLD_RELEASES)
    args = ap.parse_args()
    build = (HERE.parent.parent / args.build).resolve()
    try:
        for version in args.versions:
            print(programs(build, version)['etcd'].parent, flush=True)
        client(build)
    except Missing as e:
        sys.exit(f'cannot build the reference programs: {e}. They need Go 1.26 or later and a module proxy.')


if __name__ == '__main__':
    main()
