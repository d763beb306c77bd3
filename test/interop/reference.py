"""Builds the reference etcd binaries and the Go test clients into build/interop.

Needs Go and the module proxy, and raises Missing with the reason if a build is not possible. CAIRN_REFERENCE can
name a directory of prebuilt binaries: <dir>/etcd-3.5/bin/etcd and so on.
"""
import os
import pathlib
import shutil
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
VERSIONS = ['3.5', '3.6', '3.7']
PROGRAMS = {'etcd': 'server', 'etcdctl': 'etcdctl', 'etcdutl': 'etcdutl'}


class Missing(Exception):
    pass


def go_build(directory, out, package):
    if shutil.which('go') is None:
        raise Missing('Go is not installed')
    r = subprocess.run(['go', 'build', '-o', str(out), package], cwd=directory, capture_output=True,
                       text=True, timeout=1500)
    if r.returncode != 0:
        raise Missing(f'go build {package} in {directory.name}: {r.stderr.strip()[-300:]}')


def programs(build, version):
    """Returns {'etcd': path, 'etcdctl': path, 'etcdutl': path} for one version, building missing binaries."""
    reference_dir = os.environ.get('CAIRN_REFERENCE')
    bin_dir = (pathlib.Path(reference_dir) if reference_dir else build / 'interop') / f'etcd-{version}' / 'bin'
    bin_dir.mkdir(parents=True, exist_ok=True)
    for name, module in PROGRAMS.items():
        if not (bin_dir / name).exists():
            go_build(HERE / f'etcd-{version}', bin_dir / name, f'go.etcd.io/etcd/{module}/v3')
    return {name: bin_dir / name for name in PROGRAMS}


def build_go_client(build, directory, name):
    """Returns the path of one of the Go test clients. Rebuilds it if its source is newer."""
    out = build / 'interop' / name
    out.parent.mkdir(parents=True, exist_ok=True)
    newest = max(f.stat().st_mtime for f in directory.iterdir())
    if not out.exists() or out.stat().st_mtime < newest:
        go_build(directory, out, '.')
    return out


def client(build):
    return build_go_client(build, HERE / 'client', 'interop-client')


def kube_client(build):
    return build_go_client(build, HERE / 'kube' / 'client', 'kube-client')
