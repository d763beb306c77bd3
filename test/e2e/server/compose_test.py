# SPDX-License-Identifier: Apache-2.0
"""Tests contrib/compose/compose.yaml. Docker Compose parses the file. Its services then run on simulated machines, with
their commands, variables and volumes, because the test machine has no Docker engine.
"""
import json
import shlex

import conda
from cairn_test import ROOT, until
from machines import ADDRESSES, ADMIN, Site
from operations import read

USER = 65532  # of the image


def test_documented_commands(t):
    compose = conda.install(t.build, 'docker-compose', 'docker-compose').parent.rglob('docker-compose')
    program = next(path for path in compose if path.is_file())
    services = json.loads(t.run([str(program), '-f', str(ROOT / 'contrib/compose/compose.yaml'), '--profile=tools', 'config',
                                 '--format=json'])[0])['services']
    version = t.run([str(t.bin('cairn')), '--version'])[0].split('Cairn Version: ')[1].split()[0]
    assert {s['image'] for s in services.values()} == {f'cairn:{version}'}
    members = [name for name, s in services.items() if not s.get('profiles')]
    site = Site(t, members)

    def run(name, args, suffix=''):
        s = services[name]
        words = [f'{key}={value}' for key, value in s['environment'].items()]
        words += [*s['entrypoint'], *(args or [])]
        command = f'setpriv --reuid={USER} --regid={USER} --clear-groups env {shlex.join(words)} {suffix}'
        return site[name if name in members else ADMIN].sh(command, cwd=s.get('working_dir', '/'))[0]

    def up(name):
        run(name, None, '>> /var/log/cairn.log 2>&1 & echo $! > /run/pid')

    for name, s in services.items():
        machine = site[name if name in members else ADMIN]
        machine.sh(f'install {t.bin("cairn")} {t.bin("cairnctl")} /usr/bin')
        machine.sh('cat >> /etc/hosts <<EOF\n' + ''.join(f'{ADDRESSES[m]} {m}\n' for m in members) + 'EOF')
        for v in s['volumes']:
            machine.sh(f'install -d -o {USER} /srv/{v["source"]} {v["target"]}\n'
                       f'mount --bind -o {"ro" if v.get("read_only") else "rw"} /srv/{v["source"]} {v["target"]}')

    block, = (b for b in read('how-to/containers.md') if 'docker compose' in b.text)
    for line in block.text.splitlines():
        if line == 'docker compose up -d':
            for name in members:
                up(name)
        else:
            name, *args = line.removeprefix('docker compose run --rm ').split()
            run(name, args)

    before = run('cairnctl', ['member', 'list'])
    site['m2'].sh('kill -9 $(cat /run/pid); rm -r /var/lib/cairn/*')
    until('m2 has exited', lambda: not site['m2'].sh('ss -Hltn')[0])
    up('m2')
    until('m2 is replaced', lambda: 'promote member' in site['m2'].log())
    assert run('cairnctl', ['member', 'list']) != before
    assert run('cairnctl', ['get', 'greeting', '--print-value-only']) == 'hello\n'
