# SPDX-License-Identifier: Apache-2.0
"""Runs a client test program against Cairn and etcd (server_pair.py) and compares its output line by line.

The program prints one `NAME: RESULT` line per check and omits values that may differ between the servers.
"""
import itertools

from server_pair import etcd_programs, two_servers

# With fewer lines than this, the program is assumed to have failed.
CHECKS_MIN = 30


def compare(t, command, version):
    """Runs `command`, with the endpoint appended, against Cairn and etcd `version`. Fails if the outputs differ."""
    servers = two_servers(t, etcd_programs(t, version)['etcd'], t.bin('cairn'))
    ours, theirs = (t.run([*command, s.endpoint])[0].splitlines() for s in servers)
    different = [f'ours   {a[:2000]}\ntheirs {b[:2000]}'
                 for a, b in itertools.zip_longest(ours, theirs, fillvalue='(no line)') if a != b]
    assert not different, '\n'.join(different)
    assert len(ours) >= CHECKS_MIN, f'only {len(ours)} checks'
