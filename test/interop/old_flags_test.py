# SPDX-License-Identifier: Apache-2.0
"""Checks that a pinned member accepts every setting that the real etcd of that version accepts.

The settings come from the real program's --help: each flag with its default, both boolean values, the values that its
description quotes, and each feature gate. Each is tried as a flag and as a variable. The variables of later flags get
an invalid value, which the old program ignores.
"""
import concurrent.futures
import re
import shutil

import pytest

from cairn_test import ROOT

# Values that ask for a feature but that --help does not quote.
EXTRA_VALUES = {'discovery': ['http://127.0.0.1:1/token'], 'experimental-enable-v2v3': ['/v2'],
                'discovery-proxy': ['http://127.0.0.1:1']}
# Settings with which only the real program serves. Each must be in docs/reference/differences.md. The v2 proxy and v2
# discovery need other servers, so neither program serves with them here.
ALLOWED = {'3.5': {'--enable-v2=true'}, '3.6': set()}
NOT_SETTINGS = {'help', 'version', 'config-file'}


def settings_of(t, etcd):
    """Returns the sorted (flag, value) pairs."""
    out, err, _ = t.run([etcd, '--help'], ok=False)
    entries = re.findall(r"^  --([\w-]+)[ ]*'?(.*?)'?\n((?:(?:    |\t).*\n)*)", err + out, re.M)
    assert len(entries) > 80, out
    found = set()
    for name, default, description in entries:
        values = {default, *re.findall(r"""['"]([\w.-]+)['"]""", description), *EXTRA_VALUES.get(name, [])}
        values |= {'true', 'false'} if default in ('true', 'false') else set()
        values |= {f'{gate}={on}' for gate in re.findall(r'(\w+)=true\|false', description) for on in ('true', 'false')}
        found |= {(name, value) for value in values if name not in NOT_SETTINGS}
    return sorted(found)


def starts(t, binary, version, name, value, is_variable):
    """Returns True if the program listens for clients with the setting."""
    s = t.server(binary=binary)
    s.data_dir = t.dir / f'data-{s.client_port}'
    own = s.command()
    if f'--{name}' in own:  # the default would select a fixed port or directory
        at = own.index(f'--{name}')
        value = own[at + 1]
        del own[at:at + 2]
    s.command = lambda: own if is_variable else [*own, f'--{name}={value}']
    s.env = {'CAIRN_COMPATIBILITY_VERSION': version}
    if is_variable:
        s.env['ETCD_' + name.upper().replace('-', '_')] = value
    try:
        s.start(wait=False).wait_listening()
        return True
    except AssertionError:
        return False
    finally:
        s.kill()
        shutil.rmtree(s.data_dir, ignore_errors=True)


@pytest.mark.parametrize('version', ['3.5', '3.6'])
def test_pinned_member_accepts_the_settings_of(t, version):
    etcd = t.reference(version)['etcd']
    settings = settings_of(t, etcd)
    later = {name for name, _ in settings_of(t, t.reference('3.7')['etcd'])} - {name for name, _ in settings}
    cases = [(*setting, is_variable) for setting in settings for is_variable in (False, True)]
    cases += [(name, 'invalid', True) for name in sorted(later)]

    def differs(case):
        return not starts(t, t.bin('etcd'), version, *case) and starts(t, etcd, version, *case)

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        different = {f'--{name}={value}' for (name, value, _), is_different in zip(cases, pool.map(differs, cases)) if is_different}
    print(f'etcd {version}: {len(cases)} cases; only etcd accepts {sorted(different)}')
    assert different == ALLOWED[version]
    page = (ROOT / 'docs/reference/differences.md').read_text()
    assert all(f'`{setting}`' in page for setting in different)
