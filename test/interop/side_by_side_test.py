# SPDX-License-Identifier: Apache-2.0
"""Runs each command of commands.txt on two sides and compares the output. See side_by_side.py for the rules.

Pairs:  etcdctl-X    etcdctl X against Cairn at compatibility version X and etcd X (3.5, 3.6, 3.7)
        etcdctl-3.4  Debian's etcdctl against Cairn at 3.7 and etcd 3.7
        debian       Debian's etcdctl against Cairn at 3.5 and Debian's etcd 3.4
        cairnctl-X   cairnctl against Cairn and etcd X; cairnctl-3.4 uses Debian's etcd
        tools        cairnctl and etcdctl 3.7, each against an etcd 3.7

Both servers of a pair start on copies of a data directory created by etcd. IDs, term and revisions are therefore
equal, and Cairn adopts the directory's compatibility version. Each pair is one test. A hang is a failure.

SIDE_BY_SIDE_ROWS=TEXT runs only the commands that contain TEXT.
"""
import collections
import os
import time

import pytest

import side_by_side
from server_pair import etcd_programs, two_servers

PAIRS = ['etcdctl-3.5', 'etcdctl-3.6', pytest.param('etcdctl-3.7', marks=pytest.mark.ci), 'etcdctl-3.4', 'debian',
         'cairnctl-3.4', 'cairnctl-3.5', 'cairnctl-3.6', 'cairnctl-3.7', 'tools']
ONLY = os.environ.get('SIDE_BY_SIDE_ROWS', '')


def our_tools(t):
    return {'etcdctl': t.bin('etcdctl'), 'etcdutl': t.bin('etcdutl')}


def set_up(t, pair):
    """Returns ([our side, reference side], a description, whether both sides run the same tool)."""
    tool, _, version = pair.partition('-')
    env = {}
    if pair == 'tools':
        theirs = etcd_programs(t, '3.7')
        servers = two_servers(t, theirs['etcd'], theirs['etcd'])
        programs = [our_tools(t), theirs]
        title = 'cairnctl | etcdctl 3.7, both on etcd 3.7'
    elif pair in ('debian', 'etcdctl-3.4'):
        etcdctl = etcd_programs(t, '3.4')['etcdctl']
        server = '3.4' if pair == 'debian' else '3.7'
        servers = two_servers(t, etcd_programs(t, server)['etcd'], t.bin('cairn'))
        programs = [{'etcdctl': etcdctl}] * 2
        env = {'ETCDCTL_API': '3'}
        title = f'etcdctl 3.4 on Cairn | on etcd {server}'
    else:
        theirs = etcd_programs(t, version)
        servers = two_servers(t, theirs['etcd'], t.bin('cairn'))
        programs = [our_tools(t) if tool == 'cairnctl' else theirs] * 2
        name = tool if tool == 'cairnctl' else f'etcdctl {version}'
        title = f'{name} on Cairn | on etcd {version}'
    sides = []
    for number, (p, s) in enumerate(zip(programs, servers)):
        directory = t.dir / f'side{number}'
        directory.mkdir()
        sides.append(side_by_side.Side(p, s, directory, env.items()))
    return sides, title, pair != 'tools'


def compare(row, sides, pair, same_tool, differences):
    """Runs one row on both sides. Returns its outcome, and appends the outputs to `differences` if that is 'different'."""
    if row.program not in sides[1].programs:
        return f'not run: no {row.program} of that version'
    views, rc = side_by_side.run_row(sides, row, same_tool)
    if views[0] == views[1] and 'HANGS' not in views[0]:
        return 'equal' if rc == 0 else 'equal errors'
    if why := row.may_differ(pair):
        return f'allowed difference: {why}'
    differences.append(f'line {row.number}: {row.line}\n--- ours\n{views[0]}--- theirs\n{views[1]}')
    return 'different'


@pytest.mark.parametrize('pair', PAIRS)
def test_outputs_match(t, pair):
    sides, title, same_tool = set_up(t, pair)
    outcomes, differences = collections.Counter(), []
    for row in side_by_side.read_list():
        if isinstance(row, float):
            time.sleep(row)
        elif (row.targets_server() or not same_tool) and (ONLY in row.line or row.keep):
            outcomes[compare(row, sides, pair, same_tool, differences)] += 1
    print(title, *(f'{count:6} {outcome}' for outcome, count in outcomes.most_common()), sep='\n')
    if differences:
        pytest.fail(f'{len(differences)} commands differ:\n' + ''.join(differences))
    assert outcomes['equal'] + outcomes['equal errors'] > 0
