#!/usr/bin/env python3
"""Collects the license texts of the third-party code in the static programs, for each component of their SBOM.

usage: tools/release/licenses.py BUILD DIR      (BUILD: as for tools/release/sbom.py; DIR must not exist)

DIR/COMPONENT/ gets the copyright file of a Debian package, or the license file of a library in subprojects/. Debian's
files refer to shared texts such as the LGPL, which go into the same directory. A missing text is an error.
"""
import pathlib
import re
import sys

import sbom

SHARE = pathlib.Path('/usr/share')
README = """These directories contain the licenses of the third-party libraries that are linked into Cairn's static programs.
sbom.cdx.json lists the version and the origin of each library. The source code of a Debian package is available at
https://snapshot.debian.org/package/NAME/VERSION/.

A file named "copyright" covers a whole Debian source package, including parts that Cairn does not use. The texts that
it refers to as /usr/share/common-licenses/NAME are in the same directory as that file.
"""


def read(path, component):
    if not path.is_file() or path.stat().st_size == 0:
        sys.exit(f'licenses.py: cannot package the license of {component}: {path} is missing or empty')
    return path.read_bytes()


def debian_texts(package, share=SHARE):
    """Returns {file name: bytes} for an installed binary package."""
    text = read(share / 'doc' / package.partition(':')[0] / 'copyright', package)
    names = re.findall(r'/usr/share/common-licenses/([\w.+-]*\w)', text.decode(errors='replace'))
    return {'copyright': text} | {name: read(share / 'common-licenses' / name, package) for name in names}


def all_texts(build):
    """Returns {component name: {file name: bytes}}."""
    texts = {}
    for package in sbom.linked_packages(build):
        texts.setdefault(sbom.source_of(package)[0], {}).update(debian_texts(package))
    for name, _, wrap in sbom.wraps():
        texts[name] = {'COPYING': read(sbom.ROOT / 'subprojects' / wrap['directory'] / 'COPYING', name)}
    return texts


def main():
    texts, out = all_texts(sys.argv[1]), pathlib.Path(sys.argv[2])
    out.mkdir()
    (out / 'README').write_text(README)
    for component, files in texts.items():
        (out / component).mkdir()
        for name, text in files.items():
            (out / component / name).write_bytes(text)


if __name__ == '__main__':
    main()
