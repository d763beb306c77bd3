#!/usr/bin/env python3
"""make image: builds OCI images from the static programs of `make dist`, without a container daemon.

usage: tools/release/image.py DIR       (the output directory of make dist)

For each architecture in DIR, it writes these files:

    cairn-VERSION-linux-ARCH.oci.tar            Cairn's own image, which runs as an unprivileged user
    etcd-3.X-cairn-VERSION-linux-ARCH.oci.tar   a replacement for the image of etcd 3.X, one per compatibility version

It also updates DIR/SHA256SUMS. Every image has the licenses and the SBOM in /usr/share/doc/cairn.
`docker load`, `podman load` and `ctr images import` accept them. The same inputs always give the same bytes.
"""
import datetime
import gzip
import hashlib
import io
import json
import os
import pathlib
import re
import subprocess
import sys
import tarfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
USER = 65532  # unprivileged user ID; data volumes must belong to it
HOME = 'var/lib/cairn'
PROGRAMS = {'cairn': 'etcd', 'cairnctl': 'etcdctl', 'cairnutl': 'etcdutl'}
# Default arguments. Any argument after the image name replaces all of them.
ARGS = ['--data-dir=/var/lib/cairn', '--listen-client-urls=http://0.0.0.0:2379', '--advertise-client-urls=http://localhost:2379']
HUGE_PAGES = 'GLIBC_TUNABLES=glibc.malloc.hugetlb=1'
PORTS = {'2379/tcp': {}, '2380/tcp': {}}
DOCUMENTS = 'usr/share/doc/cairn'
PUBLIC_CAS = pathlib.Path('/usr/share/ca-certificates/mozilla')
# The marker in src/store/schema/compat_pin.c.
PIN_PREFIX = b'cairn-built-in-pin='
PIN_MARKER = PIN_PREFIX + b'---\0'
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


def cairn_version():
    return re.search(r"^project\('cairn'.* version: '([^']*)'", (ROOT / 'meson.build').read_text(), re.M)[1]


def etcd_versions():
    """Returns the full version that a member reports for each compatibility version, such as {'3.6': '3.6.14'}."""
    source = (ROOT / 'src/store/schema/compat_version.c').read_text()
    return {minor: full for full, minor in re.findall(r'\.server_version = "((\d+\.\d+)\.\d+)"', source)}


def etcd_image_name(minor):
    """The tag is a semantic version of etcd, because kubeadm derives etcd's flags from it.

    The registry is localhost, so that a node without the image never pulls a stranger's image of the same name.
    """
    return f'localhost/cairn/etcd:v{etcd_versions()[minor]}-cairn.{cairn_version()}'


def archive_path(directory, arch, minor=None):
    """Returns the file of the compatible image for etcd `minor`, or of Cairn's own image."""
    return directory / f'{f"etcd-{minor}-" if minor else ""}cairn-{cairn_version()}-linux-{arch}.oci.tar'


def pinned_program(path, minor):
    """Returns the bytes of a program whose built-in pin is `minor`, such as '3.5'.

    Unlike a variable of the image, this pin stays with a program that is copied out or gets a new environment.
    """
    program, marker = path.read_bytes(), PIN_PREFIX + minor.encode() + b'\0'
    assert len(marker) == len(PIN_MARKER), minor
    if (count := program.count(PIN_MARKER)) != 1:
        sys.exit(f'image.py: {path} has {count} pin markers instead of one: run make dist again')
    return program.replace(PIN_MARKER, marker)


def add_licenses(t, tree):
    for component in json.loads((tree / 'sbom.cdx.json').read_text())['components']:
        if component.get('type') != 'file' and not any(tree.glob(f'licenses/{component["name"]}/*')):
            sys.exit(f'image.py: {tree} has no license text for {component["name"]}: run make dist again')
    for directory in ['usr/share', 'usr/share/doc', DOCUMENTS]:
        t.add(directory, mode=0o755, kind=tarfile.DIRTYPE)
    for path in [tree / 'LICENSE', tree / 'sbom.cdx.json', tree / 'licenses', *sorted(tree.glob('licenses/**/*'))]:
        name = f'{DOCUMENTS}/{path.relative_to(tree)}'
        if path.is_dir():
            t.add(name, mode=0o755, kind=tarfile.DIRTYPE)
        else:
            t.add(name, path.read_bytes())


def add_public_cas(t):
    """Adds Mozilla's CAs, for a backup to S3. The bundle in /etc/ssl is not used, because it may have local CAs."""
    certificates = sorted(PUBLIC_CAS.glob('*.crt'))
    if not certificates:
        sys.exit(f'image.py: {PUBLIC_CAS} has no certificates: install the package ca-certificates')
    for directory in ['etc/ssl', 'etc/ssl/certs', 'usr/share/doc/ca-certificates', 'usr/share/common-licenses']:
        t.add(directory, mode=0o755, kind=tarfile.DIRTYPE)
    t.add('etc/ssl/certs/ca-certificates.crt', b''.join(path.read_bytes().rstrip() + b'\n' for path in certificates))
    for name in ['usr/share/doc/ca-certificates/copyright', 'usr/share/common-licenses/MPL-2.0']:
        t.add(name, pathlib.Path('/', name).read_bytes())


def cairn_layer(tree):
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
    add_licenses(t, tree)
    add_public_cas(t)
    return t.close()


def etcd_layer(tree, minor):
    """Has the paths and users of etcd's image. The files have etcd's names, which /proc/PID/exe then shows."""
    t = Tar()
    for directory in ['etc', 'usr', 'usr/local', 'usr/local/bin', 'var', 'var/lib']:
        t.add(directory, mode=0o755, kind=tarfile.DIRTYPE)
    for directory in ['tmp', 'var/etcd', 'var/lib/etcd']:  # writable for any user ID
        t.add(directory, mode=0o1777, kind=tarfile.DIRTYPE)
    users = {'root': 0, 'nonroot': USER, 'nobody': 65534}
    t.add('etc/passwd', ''.join(f'{name}:x:{uid}:{uid}::/:\n' for name, uid in users.items()).encode())
    t.add('etc/group', ''.join(f'{name}:x:{gid}:\n' for name, gid in users.items()).encode())
    for program, name in PROGRAMS.items():
        t.add(f'usr/local/bin/{name}', pinned_program(tree / program, minor), mode=0o755)
        t.add(f'usr/local/bin/{program}', kind=tarfile.SYMTYPE, target=name, mode=0o777)
    add_licenses(t, tree)
    return t.close()


def cairn_config():
    return {'User': f'{USER}:{USER}', 'Entrypoint': ['/usr/bin/cairn'], 'Cmd': ARGS, 'WorkingDir': f'/{HOME}',
            'Env': ['PATH=/usr/bin', HUGE_PAGES], 'ExposedPorts': PORTS, 'Volumes': {f'/{HOME}': {}}}


def etcd_config():
    return {'User': '0', 'Cmd': ['/usr/local/bin/etcd'], 'WorkingDir': '/var/lib/etcd/', 'ExposedPorts': PORTS,
            'Env': ['PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin', HUGE_PAGES]}


def archive(name, arch, layer, config, is_compressed=True):
    """Returns the OCI archive of an image with one layer. `name` includes the registry and the tag."""
    image = Tar()
    for directory in ['blobs', 'blobs/sha256']:
        image.add(directory, mode=0o755, kind=tarfile.DIRTYPE)

    def blob(data, kind):
        digest = hashlib.sha256(data).hexdigest()
        image.add(f'blobs/sha256/{digest}', data)
        return {'mediaType': f'application/vnd.oci.image.{kind}', 'digest': f'sha256:{digest}', 'size': len(data)}

    def text(value, kind):
        return blob(json.dumps(value, separators=(',', ':')).encode(), kind)
    packed = blob(gzip.compress(layer, 9, mtime=0), 'layer.v1.tar+gzip') if is_compressed else blob(layer, 'layer.v1.tar')
    config = text({
        'created': datetime.datetime.fromtimestamp(EPOCH, datetime.timezone.utc).strftime('%Y-%m-%dT%H:%M:%SZ'),
        'architecture': arch, 'os': 'linux', 'config': config,
        'rootfs': {'type': 'layers', 'diff_ids': [f'sha256:{hashlib.sha256(layer).hexdigest()}']}}, 'config.v1+json')
    manifest = text({'schemaVersion': 2, 'mediaType': 'application/vnd.oci.image.manifest.v1+json',
                     'config': config, 'layers': [packed]}, 'manifest.v1+json')
    image.add('oci-layout', b'{"imageLayoutVersion":"1.0.0"}')
    image.add('index.json', json.dumps({'schemaVersion': 2, 'manifests': [
        {**manifest, 'platform': {'architecture': arch, 'os': 'linux'},
         'annotations': {'org.opencontainers.image.ref.name': name.rpartition(':')[2],
                         'io.containerd.image.name': name}}]}).encode())
    # The legacy manifest, for Docker versions that do not read the OCI layout.
    image.add('manifest.json', json.dumps([{
        'Config': 'blobs/' + config['digest'].replace(':', '/'), 'RepoTags': [name.removeprefix('docker.io/library/')],
        'Layers': ['blobs/' + packed['digest'].replace(':', '/')]}]).encode())
    return image.close()


def write_images(tree):
    version, arch = cairn_version(), tree.name.rpartition('-')[2]
    common = {'StopSignal': 'SIGTERM',
              'Labels': {'org.opencontainers.image.title': 'cairn', 'org.opencontainers.image.version': version,
                         'org.opencontainers.image.licenses': 'Apache-2.0'}}
    images = [(None, f'docker.io/library/cairn:{version}', cairn_layer(tree), cairn_config())]
    images += [(minor, etcd_image_name(minor), etcd_layer(tree, minor), etcd_config()) for minor in etcd_versions()]
    for minor, name, files, config in images:
        path = archive_path(tree.parent, arch, minor)
        path.write_bytes(archive(name, arch, files, config | common))
        print(f'{path} ({path.stat().st_size >> 10} KiB): {name}')


def main():
    out = pathlib.Path(sys.argv[1])
    trees = [d for d in sorted(out.glob(f'cairn-{cairn_version()}-linux-*')) if d.is_dir()]
    if not trees:
        sys.exit(f'image.py: no programs in {out}: run make dist first')
    for tree in trees:
        write_images(tree)
    subprocess.run([ROOT / 'tools/release/checksums.sh', out], check=True)


if __name__ == '__main__':
    main()
