# SPDX-License-Identifier: Apache-2.0
"""Helpers for v3 discovery tests: members that bootstrap through another Cairn or etcd cluster, and their log lines."""
import json
import re

from cairn_test import HANG_S

REGISTRY = '/_etcd/registry'
FAILED = ['failed to bootstrap; discovery token was already used',
          'do not reuse discovery token; generate a new one to bootstrap a cluster']
# All log messages about discovery.
LINES = [*FAILED, 'Bootstrapping cluster using v3 discovery.', 'found peer from discovery service',
         'register member itself successfully', 'waiting for peers from discovery service',
         'found all needed peers from discovery service', 'discovery joined cluster successfully',
         'discovery failed to join cluster', 'invalid peer info returned from discovery service',
         'failed to get cluster size from discovery service', 'retry connecting to discovery service',
         'discovery token is ignored since cluster already initialized; valid logs are found', 'bootstrap failed',
         'discovery failed', 'failed to verify flags']


def member(t, name, token, endpoints, *args, binary=None):
    """Returns a server that uses discovery instead of --initial-cluster. It runs under the name etcd, to get etcd's
    messages.
    """
    s = t.server(name=name, binary=binary or t.bin('etcd'))

    def command():
        c = type(s).command(s)
        at = c.index('--initial-cluster')
        return [*c[:at], *c[at + 2:], '--discovery-token', token, '--discovery-endpoints', endpoints, *args]
    s.command = command
    return s


def start_together(servers):
    """Starts all servers, then waits until all are ready."""
    for s in servers:
        s.start(wait=False)
    for s in servers:
        s.wait_ready()


def rows(s, *messages):
    """Returns the log records with these messages (default: all), without timestamp, caller and stack trace."""
    out = []
    for line in s.log().splitlines():
        if line.startswith('{'):  # etcd's gRPC library also writes non-JSON lines
            row = json.loads(line)
            if not messages or row['msg'] in messages:
                out.append({k: v for k, v in row.items() if k not in ('ts', 'caller', 'stacktrace')})
    return out


def fails(s):
    """Asserts that the member exits with status 1. Returns the logged error."""
    if s.process is None:
        s.start(wait=False)
    assert s.process.wait(HANG_S) == 1, s.log()
    return rows(s, 'bootstrap failed', 'failed to verify flags')[-1]['error']


def discovery_log(s, servers):
    """Returns the member's discovery log lines with addresses and IDs replaced, so that two runs can be compared.

    The lines are sorted, because peers appear in the order of their IDs.
    """
    text = '\n'.join(sorted(json.dumps(r, sort_keys=True) for r in rows(s, *LINES)))
    for other in servers:
        text = text.replace(f'127.0.0.1:{other.peer_port}', f'<{other.name} peers>')
        text = text.replace(f'127.0.0.1:{other.client_port}', f'<{other.name} clients>')
    text = re.sub(r'/members/[0-9a-f]+', '/members/<id>', text)
    return text.replace(str(s.data_dir), '<dir>').splitlines()
