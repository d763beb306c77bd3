# SPDX-License-Identifier: Apache-2.0
"""Builds clusters of etcd and Cairn members at etcd's compatibility version.

Provides conversion of a member from one server to the other, a write load that tracks acknowledged writes, and the
final consistency checks.
"""
import contextlib
import itertools
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import urllib.request

import reference
from cairn_test import HANG_S, until
from cluster import Cluster, Member

# Small values, so that a member needs a snapshot after a short downtime.
SNAPSHOT_COUNT, CATCH_UP = 50, 10


# Ports are below the kernel's ephemeral range, so that no connection takes the port of a stopped member.
ports = itertools.count(12000 + os.getpid() * 53 % 16000)


def port():
    while True:
        number = next(ports)
        with contextlib.suppress(OSError), socket.socket() as s:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            s.bind(('127.0.0.1', number))
            return number


class MixedMember(Member):
    """A member that runs either Cairn or etcd, as selected by is_cairn."""

    def __init__(self, cluster, name, is_cairn):
        super().__init__(cluster, name)
        self.client_port, self.peer_port = port(), port()
        self.set_implementation(is_cairn)

    def set_implementation(self, is_cairn):
        self.is_cairn = is_cairn
        self.binary = str(self.t.bin('cairn') if is_cairn else self.cluster.programs['etcd'])

    @property
    def kind(self):
        return 'cairn' if self.is_cairn else 'etcd'

    def command(self):
        cmd = super().command()
        if self.cluster.snapshots:
            is_old = self.cluster.version == '3.5' and not self.is_cairn
            cmd += [f'--snapshot-count={SNAPSHOT_COUNT}',
                    f'--{"experimental-" if is_old else ""}snapshot-catchup-entries={CATCH_UP}']
        return cmd

    def start(self, wait=False):
        self.log_seen = len(self.log()) if self.log_path.exists() else 0
        return super().start(wait)

    def new_log(self):
        """Returns the log since the last start."""
        return self.log()[self.log_seen:]

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def wait_exit(self):
        """Waits for the member to exit by itself and returns its exit code."""
        return self.process.wait(HANG_S)

    def page(self, path, data=None, is_peer=False):
        context = None
        if self.cluster.certs:
            context = ssl.create_default_context(cafile=f'{self.cluster.certs}/ca.crt')
            context.load_cert_chain(f'{self.cluster.certs}/client.crt', f'{self.cluster.certs}/client.key')
        url = (self.peer_url if is_peer else self.url) + path
        body = json.dumps(data).encode() if data is not None else None
        with urllib.request.urlopen(urllib.request.Request(url, body), timeout=HANG_S, context=context) as r:
            return r.read().decode()


class MixedCluster(Cluster):
    """A cluster of etcd and Cairn members.

    kinds  one letter per member, e for etcd and c for Cairn, such as 'ece'
    how    'dir': start an etcd cluster, then switch members to Cairn on their data directories
           'join': add the members one at a time
           'new': start all members together (3.7 only, the version of a new Cairn directory)
    """

    def __init__(self, t, version, kinds, is_tls=False, how='dir', args=(), snapshots=False):
        self.programs = reference.programs(t.build, version)
        self.client = reference.client(t.build)
        self.version, self.snapshots = version, snapshots
        super().__init__(t, 0, is_tls=is_tls, args=args)
        self.how = how
        self.members = [MixedMember(self, f'm{i + 1}', k == 'c' and how != 'dir')
                        for i, k in enumerate(kinds)]
        self.kinds = kinds
        self.etcdctl = str(self.programs['etcdctl'])

    def up(self):
        if self.how == 'join':
            todo, self.members = self.members, self.members[:1]
            self.start()
            for m in todo[1:]:
                self.join(m)
            return self
        self.start()
        for m, k in zip(self.members, self.kinds):
            if m.is_cairn != (k == 'c'):
                self.switch_binary(m)
        return self

    def switch_binary(self, m, wait=True):
        """Restarts the member with the other server binary on the same data directory."""
        m.stop()
        m.set_implementation(not m.is_cairn)
        m.start()
        if wait:
            self.wait()

    def add(self, name='new', is_cairn=True, learner=False, via=None, m=None):
        """Adds a member to the cluster and returns it without starting it."""
        m = m or MixedMember(self, name, is_cairn)
        args = ['member', 'add', m.name, f'--peer-urls={m.peer_url}'] + (['--learner'] if learner else [])
        self.change_membership(*args, members=[via] if via else None)
        m.initial = ('existing', ','.join(f'{x.name}={x.peer_url}' for x in [*self.members, m]))
        return m

    def join(self, m):
        self.add(m=m)
        self.members.append(m)
        m.start()
        self.wait()

    def leave(self, m, via=None):
        rest = [x for x in self.members if x is not m]
        self.change_membership('member', 'remove', f'{self.id(m):x}', members=[via] if via else rest)
        self.members = rest

    def change_membership(self, *args, members=None):
        """Runs a membership change and retries transient errors.

        etcd rejects membership changes during the first 5 s of a peer connection. A request that timed out may still
        have been applied.
        """
        seen = []

        def tried():
            out, err, rc = self.ctl(*args, members=members, ok=False)
            if rc != 0 and any(x in err for x in ('already exist', 'member not found')):
                return 'deadline' in ''.join(seen) or 'timed out' in ''.join(seen) or err
            assert rc == 0 or any(x in err for x in ('unhealthy cluster', 'deadline', 'timed out')), (args, err)
            seen.append(err)
            return rc == 0
        got = until(args, tried)
        assert got is True, (args, got)

    def listed(self, via=None):
        return self.json('member', 'list', members=[via or self.members[0]])['members']

    def id(self, m):
        return [x['ID'] for x in self.listed(self.running()[0]) if m.peer_url in x['peerURLs']][0]

    def running(self):
        return [m for m in self.members if m.is_running()]

    def of(self, kind):
        return [m for m in self.members if m.kind == kind]

    def lead(self, kind_or_member):
        """Transfers leadership to the given member, or to a member of the given kind. Returns the leader."""
        def has_moved():
            now = self.leader()
            wanted = [kind_or_member] if isinstance(kind_or_member, Member) else self.of(kind_or_member)
            if now in wanted:
                return now
            self.ctl('move-leader', f'{self.id(wanted[0]):x}', members=self.running(), ok=False)
            return None
        return until(f'leader {kind_or_member}', has_moved)

    def put(self, m, key, value):
        self.ctl('put', key, value, members=[m])

    def get(self, m, key):
        return self.ctl('get', key, '--print-value-only', members=[m])[0].rstrip('\n')

    def put_many(self, count, m):
        """Writes at least `count` Raft entries through `m`."""
        at = m.url

        def index():
            return self.status([m])[at]['raftAppliedIndex']
        end = index() + count
        storm = self.storm(clients=20, members=[m])
        until(f'{count} entries', lambda: index() > end)
        storm.end()

    def assert_rejected(self, via, text, *args, **options):
        """Asserts that the command fails with `text`.

        Timeouts are retried. They occur when etcd's Raft still has the previous, rejected change pending.
        """
        def tried():
            out, err, rc = self.ctl(*args, members=[via], ok=False, **options)
            assert rc != 0, (args, out)
            return text in err or ('deadline' not in err and 'timed out' not in err and err)
        got = until(args, tried)
        assert got is True, (args, text, got)

    def tool(self, m, *args):
        """Runs a command of the Go client against one member."""
        certs = ['-certs', str(self.certs)] if self.certs else []
        return self.t.run([str(self.client), '-endpoints', m.url, *certs, *args[1:], args[0]])[0]

    def storm(self, **kw):
        return WriteLoad(self, **kw)

    def applied(self):
        """Waits until all running members have the same applied index. Call it only while there are no writes."""
        def is_caught_up():
            s = self.status(self.running())
            return len(s) == len(self.running()) and len({x['raftAppliedIndex'] for x in s.values()}) == 1
        until('all members reach the same index', is_caught_up)

    def assert_consistent(self):
        """Asserts that HashKV and the member list are equal on all running members."""
        self.applied()
        self.assert_equal(self.running())
        lists = {json.dumps(sorted(self.listed(m), key=lambda x: x['ID'])) for m in self.running()}
        assert len(lists) == 1, lists

    def finish(self):
        """Checks consistency, stops all members and compares the buckets of their database files."""
        self.assert_consistent()
        lead = self.leader()  # stopped last, or it would wait for a leadership transfer
        stopped = [m for m in self.running() if m is not lead] + [lead]
        for m in stopped:
            m.process.send_signal(signal.SIGTERM)
            if m in stopped[-2:]:
                until('end', lambda: not any(x.is_running() for x in stopped[:stopped.index(m) + 1]))
        found = {m.name: self.decode(m) for m in stopped}
        first = next(iter(found.values()))
        for name, lines in found.items():
            assert lines == first, f'buckets of {name} differ:\n' + '\n'.join(
                [f'+ {x}' for x in lines if x not in first] + [f'- {x}' for x in first if x not in lines])

    def decode(self, m):
        return self.t.run([str(self.client), 'decode', str(m.data_dir / 'member/snap/db')])[0].splitlines()

    def peer_members(self):
        """Waits until /members returns identical bytes on all peer ports."""
        def pages():
            return {m.page('/members', is_peer=True) for m in self.running()}
        if self.certs:
            return  # the client certificate would work here, but the check would add no coverage
        until('all peer ports return the same member list', lambda: len(pages()) == 1)


class WriteLoad:
    """Background writers that continue through failures."""
    numbers = itertools.count()

    def __init__(self, c, clients=8, pin=False, members=None):
        cmd = [str(c.client), '-endpoints', ','.join(m.url for m in members or c.members), '-clients',
               str(clients), '-name', str(next(WriteLoad.numbers))]
        if c.certs:
            cmd += ['-certs', str(c.certs)]
        self.process = subprocess.Popen([*cmd, *(['-pin'] if pin else []), 'storm'], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        c.t.processes.append(self.process)

    def end(self):
        """Stops the writers and asserts that no write was lost. Returns {'acknowledged': n, 'errors': n, 'longest':
        ms}.
        """
        out = self.process.communicate(timeout=HANG_S * 2)[0]
        assert self.process.returncode == 0, out[-2000:]
        return {k: int(v) for k, v in re.findall(r'(\w+)=(\d+)', out.splitlines()[-1])}


@contextlib.contextmanager
def under_load(storm, report):
    """Runs the body of a with statement under load, then checks the writes and reports statistics."""
    yield storm
    got = storm.end()
    assert got['acknowledged'] > 0, got
    report(f'{got["acknowledged"]} puts acknowledged, {got["errors"]} errors, longest pause {got["longest"]} ms')
