"""Simulated machines (machines.py) with a real containerd, runc and kubelet, and the images that they run.

The kubelet runs without an API server and starts static pods. There is no CNI, so pods use the machine's network.
kube_cluster.py builds a whole cluster on such a node.
"""
import contextlib
import ctypes
import functools
import json
import os
import pathlib
import re
import subprocess

import conda
import image
from cairn_test import HANG_S, PROXY_ENV, ROOT, environment, until
from machines import Failed, Site

ARCH = {'x86_64': 'amd64', 'aarch64': 'arm64'}.get(os.uname().machine)
MANIFEST = '/etc/kubernetes/manifests/etcd.yaml'
POD_START_S = 5 * HANG_S
PAUSE_IMAGE = 'localhost/test/pause:1'
PAUSE_SOURCE = '''#include <signal.h>
#include <unistd.h>
int main(void) { signal(SIGTERM, _exit); for (;;) pause(); }
'''

# Lowering the OOM score needs CAP_SYS_RESOURCE, which CI machines lack.
CONTAINERD_CONFIG = f'''version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE_IMAGE}"
restrict_oom_score_adj = true
disable_apparmor = true
cni.bin_dir = "/usr/local/lib/cni"
'''
KUBELET_CONFIG = {
    'apiVersion': 'kubelet.config.k8s.io/v1beta1', 'kind': 'KubeletConfiguration',
    'staticPodPath': '/etc/kubernetes/manifests', 'fileCheckFrequency': '2s',
    'containerRuntimeEndpoint': 'unix:///run/containerd/containerd.sock',
    'authentication': {'webhook': {'enabled': False}}, 'authorization': {'mode': 'AlwaysAllow'},
    'address': '127.0.0.1', 'readOnlyPort': 10255, 'resolvConf': '', 'oomScoreAdj': 0, 'failSwapOn': False,
    'cgroupsPerQOS': False, 'enforceNodeAllocatable': [], 'makeIPTablesUtilChains': False,
    'protectKernelDefaults': True, 'localStorageCapacityIsolation': False, 'evictionHard': {'memory.available': '1Mi'}}

# The kubelet requires these kernel settings, which are global. It sees private copies, and /proc/sys is read-only.
START = r'''
mkdir -p /run/sysctl /var/lib/containerd /var/lib/kubelet /etc/kubernetes/manifests
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  copy=$(mktemp -p /run/sysctl)
  echo ${setting#*=} > $copy
  mount --bind $copy /proc/sys/${setting%=*}
done
mount -t tmpfs tmpfs /var/lib/containerd
mount -t tmpfs tmpfs /var/lib/kubelet
mount --make-rshared /
ln -s null /dev/kmsg
setsid containerd --config /etc/containerd.toml > /var/log/containerd.log 2>&1 &
'''


@functools.cache
def images(build):
    """Runs `make image` once, and returns the directory of the archives."""
    subprocess.run(['make', '--no-print-directory', 'image', f'BUILD={build}'], cwd=ROOT, check=True, timeout=30 * HANG_S,
                   env=environment(PROXY_ENV))
    return build / 'dist'


def image_of(name, files, command):
    """Returns the archive of an image with these files, a dictionary of paths in the image and on the host."""
    layer = image.Tar()
    for path, source in files.items():
        layer.add(path.lstrip('/'), pathlib.Path(source).read_bytes(), mode=0o755)
    return image.archive(name, ARCH, layer.close(), {'Cmd': command, 'Env': ['PATH=/usr/local/bin']}, is_compressed=False)


def real_etcd_image(t, version, name):
    """Returns an image of the reference etcd. etcd's published images need the internet."""
    etcd = t.reference(version)['etcd']
    libraries = re.findall(r'(/\S+) \(0x', t.run(['ldd', etcd], ok=False)[0])
    return image_of(name, {'/usr/local/bin/etcd': etcd} | {path: path for path in libraries}, ['/usr/local/bin/etcd'])


def node_programs(t, has_images=True):
    """Returns the paths of the programs that a node needs."""
    debian = t.build / 'debian'
    for package in ('containerd', 'runc'):
        t.run([ROOT / 'tools/setup/unpack_deb.sh', debian, package], env=PROXY_ENV)
    return [*(debian / 'containerd/usr/bin').iterdir(), next((debian / 'runc').glob('usr/*bin/runc')),
            conda.kubernetes(t.build) / 'kubelet', conda.kubernetes(t.build) / 'kubeadm',
            images(t.build) / f'cairn-{image.cairn_version()}-linux-{ARCH}' / 'cairnctl' if has_images else t.bin('cairnctl')]


class Node:
    """A machine on which containerd runs."""

    def __init__(self, machine, programs):
        self.machine, self.name, self.sh = machine, machine.name, machine.sh
        self.sh(f'ln -sf {" ".join(map(str, programs))} /usr/local/bin/')
        self.write('/etc/containerd.toml', CONTAINERD_CONFIG)
        self.sh(START)
        self.wait_for('ctr version')

    def write(self, path, text):
        """Replaces a file atomically."""
        self.sh(f"mkdir -p $(dirname {path}); cat > /etc/new <<'EOF'\n{text}\nEOF\nmv /etc/new {path}")

    def load(self, archive):
        self.sh(f'ctr -n k8s.io images import {archive}')

    def logs(self):
        return self.sh('tail -n 12 /var/log/{containerd,kubelet,container}.log /var/log/pods/*/*/*.log | cut -c 1-500', ok=False)[0]

    def until(self, description, probe):
        """Like cairn_test.until, but a failure shows the node's logs."""
        try:
            return until(f'{description} on {self.name}', probe, POD_START_S)
        except AssertionError as e:
            raise Failed(f'{e}\n{self.logs()}') from None

    def wait_for(self, command):
        """Repeats a shell command until it succeeds."""
        self.until(command, lambda: self.sh(command, ok=False)[2] == 0)

    def start_kubelet(self):
        self.load('/srv/pause.tar')
        self.write('/etc/kubelet.json', json.dumps(KUBELET_CONFIG))
        self.sh('setsid kubelet --config /etc/kubelet.json > /var/log/kubelet.log 2>&1 &')
        self.wait_for('curl -fs http://127.0.0.1:10255/pods')

    def wait_ready(self, image_name):
        """Waits until the kubelet reports a ready container with this image. It must not have been restarted."""
        def ready_container():
            pods = json.loads(self.sh('curl -fsS http://127.0.0.1:10255/pods')[0])['items'] or []
            return next((c for pod in pods if pod['spec']['containers'][0]['image'] == image_name
                         for c in pod['status'].get('containerStatuses', []) if c['ready']), None)
        container = self.until(f'a ready pod of {image_name}', ready_container)
        assert container['restartCount'] == 0, self.logs()

    def passed_probes(self):
        """Returns the kinds of probes that have succeeded in the kubelet, such as {'Liveness'}."""
        metrics = self.sh('curl -fsS http://127.0.0.1:10255/metrics/probes')[0]
        return set(re.findall(r'^prober_probe_total\{.*probe_type="(\w+)",result="successful"\} [1-9]', metrics, re.M))

    def etcd_process(self):
        """Returns the PID and the user ID of the only process that `ps -C etcd` finds."""
        line, = self.sh('ps -C etcd -o pid=,uid=')[0].splitlines()
        return tuple(map(int, line.split()))


def start_nodes(t, names, has_images=True):
    """Returns a Site and its Nodes. With `has_images`, the archives of `make image` are in their working directory, /srv."""
    site = Site(t, names, has_systemd=False, has_containers=True)
    programs = node_programs(t, has_images)
    t.run(['gcc', '-static', '-x', 'c', '-o', 'pause', '-'], input=PAUSE_SOURCE)
    (site.shared / 'pause.tar').write_bytes(image_of(PAUSE_IMAGE, {'/pause': t.dir / 'pause'}, ['/pause']))
    for minor in (None, *image.etcd_versions()) if has_images else ():
        archive = image.archive_path(images(t.build), ARCH, minor)
        (site.shared / archive.name).write_bytes(archive.read_bytes())
    return site, site.everywhere(lambda m: Node(m, programs), names)


@contextlib.contextmanager
def network_of(machine):
    """Moves the calling thread, and the threads and processes that it starts, into the machine's network."""
    def enter(namespace):
        assert ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) == 0, os.strerror(ctypes.get_errno())
    with open('/proc/thread-self/ns/net') as own, open(f'/proc/{machine.holder.pid}/ns/net') as other:
        enter(other)
        try:
            yield
        finally:
            enter(own)
