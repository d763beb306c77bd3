#!/usr/bin/env python3
"""make image-push: pushes the images of `make image` or `make release` to a registry, with skopeo.

Each tag is a multi-platform image. The names are REGISTRY/cairn:VERSION and REGISTRY/etcd:vETCD_VERSION-cairn.VERSION.
Other options are passed to `skopeo copy`. Log in with `skopeo login` first.
"""
import argparse
import hashlib
import json
import pathlib
import subprocess
import sys
import tarfile
import tempfile

import image

INDEX_TYPE = 'application/vnd.oci.image.index.v1+json'


def merge(archives, layout):
    """Combines single-platform archives into an OCI layout directory with one multi-platform image."""
    blobs = layout / 'blobs/sha256'
    blobs.mkdir(parents=True)
    manifests = []
    for path in archives:
        with tarfile.open(path) as tar:
            for member in tar:
                if member.isfile() and member.name.startswith('blobs/'):
                    (blobs / pathlib.Path(member.name).name).write_bytes(tar.extractfile(member).read())
            manifest, = json.load(tar.extractfile('index.json'))['manifests']
        del manifest['annotations']
        manifests.append(manifest)
    index = json.dumps({'schemaVersion': 2, 'mediaType': INDEX_TYPE, 'manifests': manifests}).encode()
    digest = hashlib.sha256(index).hexdigest()
    (blobs / digest).write_bytes(index)
    (layout / 'oci-layout').write_text('{"imageLayoutVersion":"1.0.0"}')
    (layout / 'index.json').write_text(json.dumps({'schemaVersion': 2, 'manifests': [
        {'mediaType': INDEX_TYPE, 'digest': f'sha256:{digest}', 'size': len(index)}]}))


def main():
    ap = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    ap.add_argument('directory', type=pathlib.Path, help='contains the .oci.tar files')
    ap.add_argument('registry', help='such as registry.example.com/cairn')
    ap.add_argument('--arches', default='amd64 arm64')
    args, skopeo_options = ap.parse_known_args()
    if not args.registry:
        sys.exit('image_push.py: no registry. Set one, as in REGISTRY=registry.example.com/cairn.')
    names = {None: f'cairn:{image.cairn_version()}',
             **{minor: image.etcd_image_name(minor).rpartition('/')[2] for minor in image.etcd_versions()}}
    archives = {name: [image.archive_path(args.directory, arch, minor) for arch in args.arches.split()]
                for minor, name in names.items()}
    # A push replaces the whole tag, so a missing architecture would disappear from the registry.
    if missing := [path for paths in archives.values() for path in paths if not path.exists()]:
        sys.exit(f'image_push.py: {missing[0]} does not exist, so nothing was pushed. Run `make image` and '
                 '`make image ARCH=arm64`, or select fewer architectures with ARCHES.')
    for name, paths in archives.items():
        target = f'{args.registry.rstrip("/")}/{name}'
        with tempfile.TemporaryDirectory() as layout:
            merge(paths, pathlib.Path(layout))
            if subprocess.run(['skopeo', 'copy', '--all', '--quiet', *skopeo_options, f'oci:{layout}', f'docker://{target}']).returncode != 0:
                sys.exit(f'image_push.py: cannot push {target}. Check the registry name and `skopeo login`, and run the command again.')
        print(target)


if __name__ == '__main__':
    main()
