# SPDX-License-Identifier: Apache-2.0
"""Tests every row of src/server/config/removed.def, and the upgrade of a cluster that uses removed features."""
import re

import pytest

from backups import repository
from cairn_test import ROOT
from join import JoinCluster, Writers
from shell_restore import lose_all

TABLE = (ROOT / 'src/server/config/removed.def').read_text()
COMMANDS = dict(re.findall(r'^REMOVED_COMMAND\("(.*)",\s+"(.*)"\)', TABLE, re.M))
SETTINGS = re.findall(r'^REMOVED_SETTING\("(.*?)"', TABLE, re.M)


@pytest.mark.parametrize('line', COMMANDS)
def test_a_removed_command_prints_its_replacement(t, line):
    program, *words = line.split()
    for rest in [], ['--help'], ['file:///backup', '--to', '-10m']:
        _, error, rc = t.run([t.bin(program), *words, *rest], ok=False)
        assert rc == 1 and f'`{line}` was removed in Cairn 0.5.0. {COMMANDS[line]}' in error, error
    assert not re.search(rf'^ +{words[-1]}\b', t.run([t.bin(program), *words[:-1], '--help'])[0], re.M)


def test_a_removed_setting_warns_and_is_in_no_help(t):
    s = t.server().start()
    flags, variables = [f'--{name}=1' for name in SETTINGS], {f'CAIRN_{name.upper().replace("-", "_")}': '1' for name in SETTINGS}
    for s.args, s.env in (flags, {}), ([], variables):
        s.stop()
        s.log_path.write_text('')
        assert re.findall(r'was removed in Cairn 0.5.0.*"setting":"(.*?)"', s.start().log()) == SETTINGS and len(SETTINGS) >= 9
    shown = ''.join(t.run([t.bin('cairn'), '--help'], ok=False)[:2]) + t.run([t.bin('cairnctl'), 'install', '--help'])[0]
    assert '--backup-to' in shown and not [name for name in SETTINGS if f'--{name}' in shown]


@pytest.mark.nightly
def test_upgrade_under_load_with_restore_latest_and_a_raised_quota(t):
    c = JoinCluster(t, args=[f'--backup-to={repository(t)[1]}', '--backup-interval=1s', f'--quota-backend-bytes={2 << 20}'])
    previous = t.previous_release()
    for m in c.members:
        m.binary, m.env = str(previous), {'CAIRN_RESTORE': 'latest'}
    lose_all(c).ctl('bootstrap')
    c.wait().ctl('quota', '--set=64MiB', ctl=previous.with_name('cairnctl'))
    for n in range(40):  # twice the flag's quota
        c.ctl('put', f'large/{n}', 'x' * 100_000)
    with Writers(c) as writers:
        for binary in t.bin('cairn'), previous, t.bin('cairn'):
            for m in c.members:
                m.stop()
                m.binary = str(binary)
                c.wait([m.start()]).ctl('put', f'new/{len(writers.acked)}', 'v', members=[m])
    writers.check()
    assert c.ctl('alarm', 'list')[0] == '' and {s['dbSizeQuota'] for s in c.status().values()} == {64 << 20}
    assert re.search(f'(?s){64 << 20}.*--quota-backend-bytes', c.ctl('doctor', ok=False)[0])
    assert all('"setting":"restore"' in m.log() for m in c.members)
    c.ctl('backup', 'wait')
    print(f'{len(writers.acked)} acknowledged writes, none lost')
