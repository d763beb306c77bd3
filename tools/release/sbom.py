#!/usr/bin/env python3
"""Prints a CycloneDX software bill of materials (SBOM) for the static programs and their images.

It lists the Debian source package and version of each system library that was linked in, and the libraries
that were compiled from subprojects/. The output is deterministic.

usage: tools/release/sbom.py VERSION BUILD      (BUILD: a build directory configured with -Dstatic=true)
"""
import configparser
import datetime
import json
import os
import pathlib
import re
import subprocess
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Libraries that the compiler links implicitly.
ALWAYS = ['libc.a', 'libgcc.a']
PUBLIC_CAS = 'ca-certificates'  # the package whose certificates the images contain


def output(*cmd):
    return subprocess.run(cmd, capture_output=True, text=True, check=True).stdout


def libraries(build):
    """Returns the paths of the system archives that the programs are linked with."""
    text = output('ninja', '-C', build, '-t', 'commands', 'src/cmd/cairn', 'src/cmd/cairnctl', 'src/cmd/cairnutl')
    links = [line for line in text.splitlines() if '-static-pie' in line]
    names = set(ALWAYS)
    for line in links:
        names |= set(re.findall(r'(?<=\s)/\S+\.a\b', line))
        names |= {n[1:] if n.startswith(':') else f'lib{n}.a' for n in re.findall(r'(?<=\s)-l(\S+)', line)}
    found = set()
    for name in names:
        path = name if name.startswith('/') else output(os.environ.get('CC', 'cc'), f'-print-file-name={name}').strip()
        if not os.path.isabs(path):
            sys.exit(f'sbom.py: the programs are linked with {name}, but the compiler cannot find it')
        found.add(os.path.realpath(path))
    return sorted(found)


def package(path):
    """Returns the binary package of a file. With a merged /usr, dpkg may list it without the /usr prefix."""
    for candidate in (path, path.removeprefix('/usr')):
        r = subprocess.run(['dpkg-query', '-S', candidate], capture_output=True, text=True)
        if r.returncode == 0:
            return r.stdout.split(': ')[0].split(',')[0]
    sys.exit(f'sbom.py: no Debian package provides {path}')


def linked_packages(build):
    return sorted({package(path) for path in libraries(build)})


def source_of(name):
    """Returns (source package, version) of a binary package."""
    return tuple(output('dpkg-query', '-W', '-f=${source:Package} ${source:Version}', name).split())


def wraps():
    """Yields (name, version, settings) for each Meson wrap file, whose source archive is named NAME_VERSION.orig.tar.gz."""
    for path in sorted(ROOT.glob('subprojects/*.wrap')):
        parser = configparser.ConfigParser(interpolation=None)
        parser.read(path)
        wrap = parser['wrap-file']
        yield *wrap['source_filename'].removesuffix('.orig.tar.gz').split('_'), wrap


def compiled_libraries():
    return [{'type': 'library', 'bom-ref': name, 'name': name, 'version': version,
             'hashes': [{'alg': 'SHA-256', 'content': wrap['source_hash']}],
             'purl': f'pkg:generic/{name}@{version}?download_url={wrap["source_url"]}'} for name, version, wrap in wraps()]


def main():
    version, build = sys.argv[1:3]
    release = dict(re.findall(r'^(\w+)="?([^"\n]*)', pathlib.Path('/etc/os-release').read_text(), re.M))
    distro = f'{release["ID"]}-{release.get("VERSION_ID", "")}'
    parts = sorted({source_of(name) for name in [*linked_packages(build), PUBLIC_CAS]})
    components = [{'type': 'file' if name == PUBLIC_CAS else 'library', 'bom-ref': name, 'name': name, 'version': v,
                   'purl': f'pkg:deb/debian/{name}@{urllib.parse.quote(v)}?arch=source&distro={distro}'}
                  for name, v in parts] + compiled_libraries()
    timestamp = datetime.datetime.fromtimestamp(int(os.environ.get('SOURCE_DATE_EPOCH', '0')), datetime.timezone.utc)
    print(json.dumps({
        'bomFormat': 'CycloneDX', 'specVersion': '1.4', 'version': 1,
        'metadata': {
            'timestamp': timestamp.strftime('%Y-%m-%dT%H:%M:%SZ'),
            'component': {'type': 'application', 'bom-ref': 'cairn', 'name': 'cairn', 'version': version,
                          'licenses': [{'license': {'id': 'Apache-2.0'}}]}},
        'components': components,
        'dependencies': [{'ref': 'cairn', 'dependsOn': [c['name'] for c in components]}],
    }, indent=2))


if __name__ == '__main__':
    main()
