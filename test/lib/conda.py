"""Installs programs that Debian lacks from conda-forge into the build directory, with micromamba."""
import fcntl
import shutil
import subprocess

from cairn_test import PROXY_ENV, Skip, environment

INSTALL_S = 900
KUBERNETES_VERSION = '1.34.3'


def install(build, name, *packages):
    """Installs the packages into the environment `name`, unless that was done before. Returns its bin directory."""
    prefix = build / 'interop' / name
    prefix.parent.mkdir(parents=True, exist_ok=True)
    with open(f'{prefix}.lock', 'w') as lock:  # tests run in parallel
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (prefix / 'installed').exists():
            if not shutil.which('micromamba'):
                raise Skip(f'there is no micromamba to install {packages[0]}')
            shutil.rmtree(prefix, ignore_errors=True)
            r = subprocess.run(['micromamba', 'create', '-y', '-q', '-p', prefix, '-c', 'conda-forge', *packages],
                               capture_output=True, text=True, timeout=INSTALL_S, env=environment(PROXY_ENV))
            assert r.returncode == 0, f'cannot install {packages}: {(r.stderr + r.stdout)[-1000:]}'
            (prefix / 'installed').touch()
    return prefix / 'bin'


def kubernetes(build):
    """Returns the directory of kube-apiserver, kube-controller-manager, kubeadm and the kubelet."""
    return install(build, f'kubernetes-{KUBERNETES_VERSION}',
                   f'kubernetes-server={KUBERNETES_VERSION}', f'kubernetes-node={KUBERNETES_VERSION}')


def kubernetes_tools(build):
    """Returns the directory of helm and kubectl."""
    return install(build, 'helm', 'kubernetes-helm', f'kubernetes-client={KUBERNETES_VERSION}')
