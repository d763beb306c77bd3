#!/usr/bin/env python3
"""make image: builds an OCI image from the static programs of `make dist`, without a container daemon.

usage: tools/image.py DIR       (the output directory of make dist; writes DIR/cairn-VERSION-linux-ARCH.oci.tar)

`docker load` and `podman load` accept the result. The same programs always give the same bytes.
"""
import datetime
import gzip
import hashlib
import io
import json
import os
import pathlib
import sys
import tarfile

USER = 65532  # unprivileged user ID; data volumes must belong to it
HOME = 'var/lib/cairn'
PROGRAMS = {'cairn': 'etcd', 'cairnctl': 'etcdctl', 'cairnutl': 'etcdutl'}
# Default arguments. Any argument after the image name replaces all of them.
ARGS = ['--data-dir=/var/lib/cairn', '--listen-client-urls=http://0.0.0.0:2379', '--advertise-client-urls=http://localhost:2379']
EPOCH = int(os.environ.get('SOURCE_DATE_EPOCH', '0'))


class Tar:
    def __init__(self):
        self.bytes = io.BytesIO()
        self.tar = tarfile.open(fileobj=self.bytes, mode='w', format=tarfile.PAX_FORMAT)

    def add(self, name, data=b'', mode=0o644, kind=tarfile.REGTYPE, target='', owner=0):
        info = tarfile.TarInfo(name)
        info.size, info.mode, info.type, info.linkname = len(data), mode, kind, target
        info.mtime, info.uid, info.gid = EPOCH, owner, owner
        self.tar.addfile(info, io.BytesIO(data))

    def close(self):
        self.tar.close()
        return self.bytes.getvalue()


def layer(tree):
    t = Tar()
    for directory in ['etc', 'usr', 'usr/bin', 'var', 'var/lib']:
        t.add(directory, mode=0o755, kind=tarfile.DIRTYPE)
    t.add('tmp', mode=0o1777, kind=tarfile.DIRTYPE)
    t.add(HOME, mode=0o700, kind=tarfile.DIRTYPE, owner=USER)
    t.add('etc/passwd', f'root:x:0:0::/:\ncairn:x:{USER}:{USER}::/{HOME}:\n'.encode())
    t.add('etc/group', f'root:x:0:\ncairn:x:{USER}:\n'.encode())
    for program, name in PROGRAMS.items():
        t.add(f'usr/bin/{program}', (tree / program).read_bytes(), mode=0o755)
        t.add(f'usr/bin/{name}', kind=tarfile.SYMTYPE, target=program, mode=0o777)
    return t.close()


def main():
    out = pathlib.Path(sys.argv[1])
    tree = next((d for d in sorted(out.glob('cairn-*-linux-*')) if d.is_dir()), None)
    if tree is None:
        sys.exit(f'image.py: no programs in {out}: run make dist first')
    version, arch = tree.name.removeprefix('cairn-').split('-linux-')
    image = Tar()
    for directory in ['blobs', 'blobs/sha256']:
        image.add(directory, mode=0o755, kind=tarfile.DIRTYPE)

    def blob(data, kind):
        digest = hashlib.sha256(data).hexdigest()
        image.add(f'blobs/sha256/{digest}', data)
        return {'mediaType': f'application/vnd.oci.image.{kind}', 'digest': f'sha256:{digest}', 'size': len(data)}

    def text(value, kind):
        return blob(json.dumps(value, separators=(',', ':')).encode(), kind)
    files = layer(tree)
    packed = blob(gzip.compress(files, 9, mtime=0), 'layer.v1.tar+gzip')
    config = text({
        'created': datetime.datetime.fromtimestamp(EPOCH, datetime.timezone.utc).strftime('%Y-%m-%dT%H:%M:%SZ'),
        'architecture': arch, 'os': 'linux',
        'config': {'User': f'{USER}:{USER}', 'Entrypoint': ['/usr/bin/cairn'], 'Cmd': ARGS, 'WorkingDir': f'/{HOME}',
                   'Env': ['PATH=/usr/bin', 'GLIBC_TUNABLES=glibc.malloc.hugetlb=1'],
                   'ExposedPorts': {'2379/tcp': {}, '2380/tcp': {}}, 'Volumes': {f'/{HOME}': {}},
                   'StopSignal': 'SIGTERM',
                   'Labels': {'org.opencontainers.image.title': 'cairn', 'org.opencontainers.image.version': version,
                              'org.opencontainers.image.licenses': 'Apache-2.0'}},
        'rootfs': {'type': 'layers', 'diff_ids': [f'sha256:{hashlib.sha256(files).hexdigest()}']}}, 'config.v1+json')
    manifest = text({'schemaVersion': 2, 'mediaType': 'application/vnd.oci.image.manifest.v1+json',
                     'config': config, 'layers': [packed]}, 'manifest.v1+json')
    image.add('oci-layout', b'{"imageLayoutVersion":"1.0.0"}')
    image.add('index.json', json.dumps({'schemaVersion': 2, 'manifests': [
        {**manifest, 'platform': {'architecture': arch, 'os': 'linux'},
         'annotations': {'org.opencontainers.image.ref.name': version,
                         'io.containerd.image.name': f'docker.io/library/cairn:{version}'}}]}).encode())
    # The legacy manifest, for Docker versions that do not read the OCI layout.
    image.add('manifest.json', json.dumps([{
        'Config': 'blobs/' + config['digest'].replace(':', '/'), 'RepoTags': [f'cairn:{version}'],
        'Layers': ['blobs/' + packed['digest'].replace(':', '/')]}]).encode())
    path = out / f'{tree.name}.oci.tar'
    path.write_bytes(image.close())
    print(f'{path} ({path.stat().st_size >> 10} KiB)')


if __name__ == '__main__':
    main()
