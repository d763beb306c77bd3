# SPDX-License-Identifier: Apache-2.0
"""Runs `make image-push` against a local registry, and reads the images back."""
import gzip
import hashlib
import json
import shutil
import socket
import subprocess

import image
from cairn_test import PROXY_ENV, ROOT, free_port, until
from image_files import image_layer, placeholder_tree

ARCHES = ['amd64', 'arm64']


def start_registry(t):
    t.run([ROOT / 'tools/setup/unpack_deb.sh', t.build / 'debian', 'docker-registry'], env=PROXY_ENV)
    port = free_port()
    (t.dir / 'registry.yaml').write_text(json.dumps({
        'version': '0.1', 'storage': {'filesystem': {'rootdirectory': str(t.dir / 'registry')}},
        'http': {'addr': f'127.0.0.1:{port}'}}))
    with open(t.dir / 'registry.log', 'wb') as log:
        t.processes.append(subprocess.Popen([t.build / 'debian/docker-registry/usr/bin/docker-registry', 'serve', 'registry.yaml'],
                                            cwd=t.dir, stdout=log, stderr=log))

    def is_listening():
        with socket.socket() as s:
            return s.connect_ex(('127.0.0.1', port)) == 0
    until('the registry listens', is_listening)
    return f'127.0.0.1:{port}/cairn'


def test_every_tag_has_both_architectures(t):
    """The programs are placeholders, because a push does not depend on them and a cross build is slow."""
    registry, dist = start_registry(t), t.dir / 'dist'
    push = ['make', '-C', ROOT, 'image-push', f'REGISTRY={registry}', f'IMAGES={dist}', 'ARGS=--dest-tls-verify=false']
    for arch in ARCHES:
        _, log, rc = t.run(push, ok=False)
        assert rc != 0 and f'linux-{arch}.oci.tar does not exist' in log and not (t.dir / 'registry').exists(), log
        tree = placeholder_tree(dist, arch)
        t.run([ROOT / 'tools/release/image.py', dist])
        shutil.rmtree(tree)
    t.run(push)
    names = {None: f'cairn:{image.cairn_version()}', '3.5': 'etcd:v3.5.', '3.6': 'etcd:v3.6.', '3.7': 'etcd:v3.7.'}
    tags = json.loads(t.run(['skopeo', 'list-tags', '--tls-verify=false', f'docker://{registry}/etcd'])[0])['Tags']
    for minor, prefix in names.items():
        name, = [n for n in [names[None], *(f'etcd:{tag}' for tag in tags)] if n.startswith(prefix)]
        for arch in ARCHES:
            found = json.loads(t.run(['skopeo', '--override-arch', arch, 'inspect', '--config', '--tls-verify=false',
                                      f'docker://{registry}/{name}'])[0])
            layer = gzip.decompress(image_layer(image.archive_path(dist, arch, minor)))
            assert found['architecture'] == arch and found['rootfs']['diff_ids'] == [f'sha256:{hashlib.sha256(layer).hexdigest()}']
