# SPDX-License-Identifier: Apache-2.0
"""Tests `make dist` and `make image`: builds in two directories are identical, and the programs and the image need
nothing from the host.
"""
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tarfile
import time

import pytest

from cairn_test import HANG_S, PROXY_ENV, ROOT, Skip, environment, free_port
from cluster import Cluster
from image_files import image_files
from overlay_root import Root

BUILD_S = HANG_S * 15
PROGRAMS = ('cairn', 'cairnctl', 'cairnutl')
OPENSSL_MODULES = {
    'provider': 'providers = list\n[list]\ndefault = on\nlegacy = on\n[on]\nactivate = 1\n',
    'engine': 'engines = list\n[list]\nafalg = loaded\n[loaded]\ninit = 0\n',
}
built_programs = {}  # the static programs built in this run, by name


def copy_sources(directory):
    """Copies the source tree, without build output, into the directory."""
    names = subprocess.run(['git', 'ls-files', '-z', '-c', '-o', '--exclude-standard'], cwd=ROOT, capture_output=True,
                           check=True).stdout.decode().split('\0')
    for name in filter(None, names):
        if (ROOT / name).exists():
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(ROOT / name, directory / name, follow_symlinks=False)


def built(t, name):
    """Builds the release in a fresh copy of the tree, without ccache. Returns the output directory."""
    tree = t.dir / name / 'tree'
    copy_sources(tree)
    env = environment(PROXY_ENV, {'CCACHE_DISABLE': '1', 'SOURCE_DATE_EPOCH': '1700000000', 'MAKEFLAGS': '',
                                  'CAIRN_DIST_ROOT': str(ROOT / 'build-static-root')})
    r = subprocess.run(['sh', '-c', 'tools/release/in_root.sh dist.sh out && tools/release/in_root.sh image.py out'], cwd=tree, env=env,
                       timeout=BUILD_S, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert r.returncode == 0, r.stdout[-4000:]
    return tree / 'out'


def unpack_image(path, root):
    """Unpacks an OCI image by index, manifest and digests, as a container runtime does. Returns its runtime
    configuration.
    """
    with tarfile.open(path) as t:
        blobs = {m.name: t.extractfile(m).read() for m in t if m.isfile()}

    def blob(d):
        data = blobs['blobs/' + d['digest'].replace(':', '/')]
        assert len(data) == d['size'] and 'sha256:' + hashlib.sha256(data).hexdigest() == d['digest'], d
        return data
    manifest = json.loads(blob(json.loads(blobs['index.json'])['manifests'][0]))
    config = json.loads(blob(manifest['config']))
    for d, diff_id in zip(manifest['layers'], config['rootfs']['diff_ids'], strict=True):
        layer = gzip.decompress(blob(d))
        assert 'sha256:' + hashlib.sha256(layer).hexdigest() == diff_id
        with tarfile.open(fileobj=io.BytesIO(layer)) as files:
            files.extractall(root)
    return config['config']


def run_image(t, path):
    root = t.dir / 'root'
    root.mkdir()
    config = unpack_image(path, root)
    (root / 'etc/hosts').write_text('127.0.0.1 localhost\n')  # container runtimes provide this file
    port, peer = free_port(), free_port()
    user, group = config['User'].split(':')
    assert user != '0'
    in_root = [shutil.which('chroot'), f'--userspec={user}:{group}', '--groups=', str(root)]
    args = [a.replace('2379', str(port)) for a in config['Cmd']]
    args = [a.replace('0.0.0.0', '127.0.0.1') for a in args] + [f'--listen-peer-urls=http://127.0.0.1:{peer}']
    with open(t.dir / 'log', 'wb') as log:
        t.processes.append(subprocess.Popen([*in_root, *config['Entrypoint'], *args], env={}, stdout=log, stderr=log))
    ctl = [*in_root, '/usr/bin/cairnctl', f'--endpoints=http://localhost:{port}']
    end = time.monotonic() + HANG_S
    while subprocess.run([*ctl, 'put', 'a', 'b'], capture_output=True, env={}).returncode != 0:
        assert time.monotonic() < end, (t.dir / 'log').read_text()[-3000:]
        time.sleep(0.1)
    assert t.run([*ctl, 'get', 'a'])[0] == 'a\nb\n'
    assert t.run([*in_root, '/usr/bin/etcd', '--version'])[0].startswith('etcd Version: 3.7')


def smoke_script(runner=''):
    """Returns a script that starts a member, writes and reads a key, and hashes the database. It runs in the program
    directory.
    """
    url, peer = f'http://127.0.0.1:{free_port()}', f'http://127.0.0.1:{free_port()}'
    return f'''{runner} ./cairn --version
{runner} ./cairn --data-dir /tmp/data --listen-client-urls {url} --advertise-client-urls {url} \\
  --listen-peer-urls {peer} > /tmp/log 2>&1 &
for i in $(seq 100); do {runner} ./cairnctl --endpoints {url} put a b > /dev/null 2>&1 && break; sleep 0.2; done
{runner} ./cairnctl --endpoints {url} get a || tail -n 20 /tmp/log
kill $!; wait
{runner} ./cairnutl hashkv /tmp/data/member/snap/db'''


def test_dist_and_image(t):
    if os.geteuid() != 0:
        raise Skip('chroot needs root')
    one, other = built(t, 'one'), built(t, 'another/folder')
    sums = (one / 'SHA256SUMS').read_text()
    assert sums == (other / 'SHA256SUMS').read_text(), 'two builds differ'
    t.run(['sh', '-c', f'cd {one} && sha256sum -c SHA256SUMS'])
    images = sorted(one.glob('*.oci.tar'))
    assert [path.name.split('-')[0] for path in images] == ['cairn', 'etcd', 'etcd', 'etcd'], images
    for path in images:
        assert path.read_bytes() == (other / path.name).read_bytes(), f'two builds of {path.name} differ'
    tree = next(d for d in one.glob('cairn-*') if d.is_dir())
    for program in PROGRAMS:
        headers = t.run(['readelf', '-lW', str(tree / program)])[0]
        assert 'INTERP' not in headers, f'{program} is not statically linked'
        built_programs[program] = (tree / program).read_bytes()
        assert b'GOFAIL_' not in built_programs[program], f'{program} has failpoints'
    t.run(['tar', '-xf', f'{tree}.symbols.tar.gz', '--strip-components=1'])
    server = t.server(binary=tree / 'cairn').start()
    server.process.send_signal(signal.SIGABRT)
    server.process.wait(HANG_S)
    frames = re.findall(r'frame (\w+) in program', server.log())
    assert 'server_main.c:' in t.run(['addr2line', '-ie', 'cairn.debug', *frames], input='')[0], server.log()
    parts = {c['name'] for c in json.loads((tree / 'sbom.cdx.json').read_text())['components']}
    assert {'glibc', 'openssl', 'libuv1', 'wslay', 'zlib'} <= parts, parts
    assert all(f'  {path.name}\n' in sums for path in images), sums
    texts = {str(path.relative_to(tree)) for path in tree.glob('licenses/*/*')}
    assert {name.split('/')[1] for name in texts} | {'ca-certificates'} == parts and 'licenses/glibc/LGPL-2.1' in texts, texts
    with tarfile.open(one / f'{tree.name}.tar.gz') as archive:
        assert {f'{tree.name}/{name}' for name in texts} <= set(archive.getnames())
    for path in images:
        assert {f'usr/share/doc/cairn/{name}' for name in texts} <= image_files(path).keys()
    run_image(t, images[0])


def on_debian(t, release):
    """Runs the static programs in a fresh root of the Debian release."""
    root = Root(t)
    root.install('debootstrap')
    output, rc = root.run(f'debootstrap --variant=minbase {release} /srv/debian', ok=False)
    if rc != 0:
        raise Skip(f'cannot create a root file system for {release}: {output.strip().splitlines()[-1]}')
    if not built_programs:
        tree = next(d for d in built(t, 'one').glob('cairn-*') if d.is_dir())
        built_programs.update({program: (tree / program).read_bytes() for program in PROGRAMS})
    for program, data in built_programs.items():
        root.write(f'/srv/debian/opt/{program}', data)
    output, _ = root.run(f"chroot /srv/debian sh -c '. /etc/os-release; echo $VERSION_CODENAME; cd /opt; {smoke_script()}'")
    assert output.startswith(f'{release}\n') and 'a\nb\n' in output, output


def test_debian_12(t):
    on_debian(t, 'bookworm')


def test_debian_13(t):
    on_debian(t, 'trixie')


def test_arm64(t):
    """Cross-compiles for arm64 and runs a member and a client under qemu."""
    if os.uname().machine != 'x86_64':
        raise Skip('cannot install the compiler, qemu or libraries for arm64')
    t.run([ROOT / 'tools/release/in_root.sh', 'dist.sh', t.build / 'dist-arm64', 'arm64'], env=PROXY_ENV, timeout=BUILD_S)
    root = Root(t)
    root.install('qemu-user-static')
    output = root.run(f'''cd {t.build}/dist-arm64 && sha256sum -c SHA256SUMS && cd cairn-*-linux-arm64 || exit 1
readelf -h cairn | grep AArch64 && ! readelf -lW cairn | grep INTERP || exit 1
{smoke_script('qemu-aarch64-static')}''')[0]
    assert 'linux/arm64' in output and 'a\nb\n' in output, output


def built_in_place(t):
    """Builds the release incrementally in this tree. Returns the directory of the programs."""
    archive = t.run([ROOT / 'tools/release/in_root.sh', 'dist.sh', t.dir / 'dist'], env=PROXY_ENV, timeout=BUILD_S)[0].split()[-1]
    return pathlib.Path(archive.removesuffix('.tar.gz'))


def test_maintained_libraries(t):
    """Go's client, which is also that of etcd and Kubernetes, negotiates the post-quantum key exchange."""
    tree = built_in_place(t)
    versions = {c['name']: c['version'] for c in json.loads((tree / 'sbom.cdx.json').read_text())['components']}
    assert [int(n) for n in versions['openssl'].split('.')[:2]] >= [3, 5] and 'http-parser' not in versions, versions
    assert 'node-undici' in versions, versions  # Debian's source package of llhttp
    c = Cluster(t, is_tls=True, binary=str(tree / 'cairn')).start()
    out = t.run(['go', 'run', ROOT / 'test/package/handshake.go', c.certs, c.members[0].url], env={'CGO_ENABLED': '0'})[0]
    print(versions, out)
    assert out.split() == ['200', 'X25519MLKEM768']


@pytest.mark.parametrize('module', OPENSSL_MODULES)
def test_openssl_modules_of_the_host_are_not_loaded(t, monkeypatch, module):
    """They are shared libraries, which crash a static program."""
    tree = built_in_place(t)
    c = Cluster(t, size=1, is_tls=True, binary=str(tree / 'cairn'))
    (t.dir / 'openssl.cnf').write_text(f'openssl_conf = init\n[init]\n{OPENSSL_MODULES[module]}')
    monkeypatch.setenv('OPENSSL_CONF', str(t.dir / 'openssl.cnf'))
    c.start()
    t.run([tree / 'cairnctl', *c.flags(), 'snapshot', 'save', 'snapshot.db'])
    t.run([tree / 'cairnutl', 'snapshot', 'restore', 'snapshot.db', '--data-dir=restored'])
