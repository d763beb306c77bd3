"""Runs abusive clients (abuse.py) alongside a well-behaved one (well_behaved_client.py) and checks that it is
unaffected.
"""
import random
import time

from abuse import KINDS, Abuse, fill
from cluster import Cluster
from endpoint import Endpoint, enable_auth
from well_behaved_client import WellBehavedClient

AUTH_MODES = ('plain', 'users', 'certificates')
KEYS = 10_000


def cluster_of(t, size, auth_mode, keys=KEYS, **kw):
    """Starts a cluster with the authentication mode `auth_mode` and fills it. Its `endpoints` list starts with the
    leader's.
    """
    c = Cluster(t, size, is_tls=auth_mode == 'certificates', **kw).start()
    leader = c.leader()
    if auth_mode == 'users':
        enable_auth(c.ctl)
        flags = c.flags
        c.flags = lambda members=None: [*flags(members), '--user', 'root:root']
        c.wait()  # until all members have enabled authentication
    c.endpoints = [Endpoint(m.client_port, certs=c.certs, user='root' if auth_mode == 'users' else '')
              for m in sorted(c.members, key=lambda m: m is not leader)]
    fill(c.endpoints[0], keys)
    return c


def terms(c):
    """Returns the set of Raft terms that the members report."""
    return {s['raftTerm'] for s in c.status().values()}


class AbuseRun:
    """Context manager that runs the clients. On exit, it asserts that the well-behaved one saw no error and the
    leader is unchanged.
    """

    def __init__(self, c, kinds, seed):
        rng = random.Random(seed)
        self.c, self.term, self.leader = c, terms(c), c.leader()
        self.abuse = Abuse([(k, c.endpoints[0] if i % 2 == 0 else rng.choice(c.endpoints), f'{seed}/{i}') for i, k in enumerate(kinds)])
        self.well_behaved = WellBehavedClient(c.endpoints[0])

    def __enter__(self):
        self.abuse.__enter__()
        self.well_behaved.__enter__()
        return self

    def __exit__(self, kind, *_):
        self.well_behaved.__exit__()
        self.abuse.__exit__()
        if kind is None:
            self.verify()

    def verify(self):
        assert not self.well_behaved.wrong, self.well_behaved.wrong
        assert self.well_behaved.times, 'no request was sent'
        now = terms(self.c)
        assert now == self.term and self.c.leader() is self.leader, f'the leader has changed: term {self.term}, now {now}'


def random_kinds(count, seed):
    """Returns `count` random kinds of client, with every kind included if the count allows."""
    rng = random.Random(seed)
    kinds = [*KINDS, *rng.choices(list(KINDS), k=count)][:count] if count >= len(KINDS) else rng.sample(list(KINDS), count)
    rng.shuffle(kinds)
    return kinds


def measure_baseline(c, secs):
    """Runs the well-behaved client alone for `secs` seconds, as a baseline, and returns it."""
    with WellBehavedClient(c.endpoints[0]) as i:
        time.sleep(secs)
    assert not i.wrong, i.wrong
    return i
