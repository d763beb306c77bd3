"""Clusters whose members use --join and the built-in PKI, and a load that records every acknowledged write."""
import contextlib
import http.client
import itertools
import json
import shutil
import threading
import time

from cairn_test import HANG_S, free_port, until
from grpc_client import Client, Status
from pki import PkiCluster, PkiMember

# A replacement may first have to wait 30 s after the previous one.
JOIN_S = 2 * HANG_S


def adjacent_ports():
    """Returns two adjacent free ports, because --join derives the client port from the peer port."""
    ports = set()
    while not (found := [p for p in ports if p + 1 in ports]):
        ports.add(free_port())
    return found[0], found[0] + 1


class JoinMember(PkiMember):
    """A member that is configured with --join if `has_join` is set, and otherwise with the --initial-* flags."""
    has_join = True
    join = None  # replaces the cluster's list

    def command(self):
        if not self.has_join:
            return super().command()
        return [self.binary, '--name', self.name, '--data-dir', str(self.data_dir), f'--pki-dir={self.pki_dir}',
                f'--join={self.join or self.cluster.join_list()}', f'--listen-client-urls={self.url}',
                *self.cluster.args, *self.args]

    @property
    def entry(self):
        return f'{self.name}={self.peer_host}:{self.peer_port}'

    def wipe(self):
        """Kills the process and deletes its data."""
        if self.is_running():
            self.kill()
        shutil.rmtree(self.data_dir, ignore_errors=True)
        return self

    def readiness(self):
        """Returns the body of /readyz, or '' if the member does not respond."""
        try:
            return self.get('/readyz')[1]
        except (OSError, http.client.HTTPException):
            return ''

    def wait_for_reason(self, text):
        """Waits until /readyz and the log give this reason for waiting."""
        until(text, lambda: (body := self.readiness()).startswith('[-]join failed: ') and text in body,
              details=lambda: f'{self.readiness()}\n{self.log()[-2000:]}')
        self.wait_for_log(text)


class JoinCluster(PkiCluster):
    """Members m1 to m<size>, not yet started."""

    def __init__(self, t, size=3, args=()):
        super().__init__(t, names=(), args=args)
        self.members = [JoinMember(self, f'm{i + 1}') for i in range(size)]

    def join_list(self, members=None):
        return ','.join(m.entry for m in members or self.members)

    def found(self):
        """Creates the cluster with the --initial-* flags, and then adds --join in a rolling restart."""
        for m in self.members:
            m.has_join = False
        self.start()
        for m in self.members:
            m.stop()
            m.has_join = True
            self.wait([m.start()])
        return self

    def listed(self):
        """Returns {peer URL: (ID, name, is learner)} from the first running member that responds, or {}."""
        for m in self.members:
            if m.is_running() and not m.readiness().startswith('[-]join'):
                out, _, rc = self.ctl('member', 'list', '--consistency=s', '-w', 'json', '--dial-timeout=1s',
                                      '--command-timeout=2s', members=[m], ok=False)
                if rc == 0:
                    return {e['peerURLs'][0]: (e['ID'], e.get('name', ''), e.get('isLearner', False))
                            for e in json.loads(out)['members']}
        return {}

    def wait_replaced(self, m, before):
        """Waits until `m` is a voter under an ID that is not in `before`, a result of listed(). Returns the ID."""
        def new_id():
            assert m.is_running(), m.log()[-3000:]
            member_id, name, is_learner = self.listed().get(m.peer_url, (0, '', True))
            return name == m.name and not is_learner and member_id not in [e[0] for e in before.values()] and member_id

        member_id = until(f'{m.name} votes again', new_id, JOIN_S, lambda: f'{self.listed()}\n{m.log()[-3000:]}')
        self.wait([m])
        return member_id


class Writers:
    """Writes distinct keys through every member, with retries, while the context is open."""

    def __init__(self, cluster):
        self.cluster, self.is_stopped, self.acked = cluster, False, []
        self.threads = [threading.Thread(target=self.run, args=(m,), daemon=True) for m in cluster.members]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.is_stopped = True
        for thread in self.threads:
            thread.join()

    def run(self, member):
        keys, admin = (f'load/{member.name}/{n}' for n in itertools.count()), self.cluster.dir / 'admin.pem'
        while not self.is_stopped:
            client = Client(member.client_port, tls=(self.cluster.dir / 'member/ca.crt', admin, admin))
            with contextlib.closing(client), contextlib.suppress(Status):
                while not self.is_stopped:
                    client.put((key := next(keys)).encode(), b'v')
                    self.acked.append(key)
                    time.sleep(0.05)
            time.sleep(0.25)

    def check(self):
        """Asserts that every member has every acknowledged write."""
        assert self.acked
        for m in self.cluster.members:
            keys = set(m.ctl('get', 'load/', '--prefix', '--keys-only')[0].split())
            assert not set(self.acked) - keys, m.name
