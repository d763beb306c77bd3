# SPDX-License-Identifier: Apache-2.0
"""Tests the contents of the images and SHA256SUMS with placeholder programs. test/package tests the real build."""
import json

import pytest

import image
import licenses
from cairn_test import ROOT
from image_files import image_files, placeholder_tree


def test_images_have_pins_licenses_and_checksums(t):
    for arch in ('amd64', 'arm64'):
        tree = placeholder_tree(t.dir, arch)
        (t.dir / f'{tree.name}.tar.gz').write_text(arch)
    t.run([ROOT / 'tools/release/image.py', t.dir])
    for minor in (None, *image.etcd_versions()):
        files = image_files(image.archive_path(t.dir, 'arm64', minor))
        programs = [data for data in files.values() if image.PIN_PREFIX in data]
        assert len(programs) == 3 and all(data.endswith(f'={minor or "---"}\0'.encode()) for data in programs)
        for name in ('LICENSE', 'sbom.cdx.json', 'licenses/zlib/copyright'):
            assert files[f'usr/share/doc/cairn/{name}'] == (tree / name).read_bytes()
    assert image_files(image.archive_path(t.dir, 'arm64'))['etc/ssl/certs/ca-certificates.crt'].count(b'BEGIN CERTIFICATE') > 50
    verified = t.run(['sha256sum', '-c', 'SHA256SUMS'])[0].splitlines()
    assert len(verified) == 10 and set(verified) == {f'{path.name}: OK' for path in t.dir.glob('*.tar*')}


@pytest.mark.parametrize('name, content, message', [
    ('cairnctl', b'', 'cairnctl has 0 pin markers'),
    ('cairnutl', 2 * image.PIN_MARKER, 'cairnutl has 2 pin markers'),
    ('sbom.cdx.json', json.dumps({'components': [{'name': 'zstd'}]}).encode(), 'no license text for zstd'),
], ids=['no-marker', 'two-markers', 'no-license'])
def test_incomplete_input_gives_no_image(t, name, content, message):
    (placeholder_tree(t.dir, 'amd64') / name).write_bytes(content)
    _, log, rc = t.run([ROOT / 'tools/release/image.py', t.dir], ok=False)
    assert rc != 0 and message in log and not list(t.dir.glob('*.oci.tar')), log


def test_the_chart_selects_the_image_of_this_version(t):
    assert f'appVersion: {image.cairn_version()}\n' in (ROOT / 'contrib/helm/cairn/Chart.yaml').read_text()


def test_referenced_license_texts_are_required(t):
    def write(name, text):
        (t.dir / name).parent.mkdir(parents=True)
        (t.dir / name).write_bytes(text)
    texts = {'copyright': b'See /usr/share/common-licenses/LGPL-2.1.', 'LGPL-2.1': b'terms'}
    for name in ('doc/libx-dev/copyright', 'common-licenses/LGPL-2.1'):
        with pytest.raises(SystemExit, match=f'{name} is missing'):
            licenses.debian_texts('libx-dev:arm64', t.dir)
        write(name, texts[name.rpartition('/')[2]])
    assert licenses.debian_texts('libx-dev:arm64', t.dir) == texts
