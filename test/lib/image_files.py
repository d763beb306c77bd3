# SPDX-License-Identifier: Apache-2.0
"""Creates the input of tools/release/image.py without a static build, and reads the files of an image."""
import io
import json
import tarfile

import image


def placeholder_tree(dist, arch):
    """Creates a directory like that of `make dist` and returns it. Its programs cannot run."""
    tree = dist / f'cairn-{image.cairn_version()}-linux-{arch}'
    (tree / 'licenses/zlib').mkdir(parents=True)
    (tree / 'licenses/zlib/copyright').write_text('the license of zlib')
    (tree / 'LICENSE').write_text('the license of Cairn')
    (tree / 'sbom.cdx.json').write_text(json.dumps({'components': [{'name': 'zlib'}]}))
    for program in image.PROGRAMS:
        (tree / program).write_bytes(f'{program} for {arch} '.encode() + image.PIN_MARKER)
    return tree


def image_layer(path):
    """Returns the compressed bytes of the only layer of an image archive."""
    with tarfile.open(path) as archive:
        layer, = json.load(archive.extractfile('manifest.json'))[0]['Layers']
        return archive.extractfile(layer).read()


def image_files(path):
    """Returns {path without the leading slash: bytes} for the regular files of an image archive."""
    with tarfile.open(fileobj=io.BytesIO(image_layer(path))) as files:
        return {m.name: files.extractfile(m).read() for m in files if m.isfile()}
