"""Replays the workload of kube-apiserver: the ten rows of client-api 7.4 and the request shapes of 7.2.

It runs on one member that is restarted and killed, and on three members whose leader is killed. A model predicts
every response and event. Watches on separate connections must receive exactly those events, in order.

CAIRN_LONG=1 uses 5,000 objects and 50 watches. `make nightly` also runs the tests against etcd 3.7.
"""
import collections
import re
import threading
import time

import pytest

from api import KV, LEASE, MAINTENANCE, compare, op_put, op_range, txn
from cairn_test import HANG_S, OUTER_ENV
from cluster import Cluster
from grpc_client import Status
from kube import COMPACTED, FUTURE, Api, Store, failure_kv, prefix_end
from kube_watch import Watch
from watch_stream import WatchStream

LONG = bool(OUTER_ENV.get('CAIRN_LONG'))
OBJECTS, WATCHES = (5000, 50) if LONG else (1200, 12)
PAGE = 500
STALE_TXNS = 200
WRITES_AFTER = 50  # writes after a fault has ended
EVENT_TTL_S, EVENTS = 3660, 1000
PODS, MAPS, EVS, ALL = b'/registry/pods/', b'/registry/configmaps/', b'/registry/events/', b'/registry/'
COMPACT_KEY = b'compact_rev_key'
COMPACT_ROUNDS, COMPACT_S = 3, 1.0
# kubeadm's flags for etcd (client-api 7.3), with more frequent bookmarks.
ARGS = ['--snapshot-count=10000', '--feature-gates=InitialCorruptCheck=true', '--watch-progress-notify-interval=1s']


def pod(i):
    return PODS + b'ns/%d' % i


def expect_status(code_and_details, fn):
    try:
        fn()
    except Status as e:
        assert (e.code, e.details) == code_and_details, e
        return
    raise AssertionError(f'no error; expected {code_and_details}')


class Scenario:
    """The steps of the workload, run against a set of servers."""

    def __init__(self, t, servers):
        self.t, self.servers = t, servers
        self.ports = [s.client_port for s in servers]
        self.api = Api(self.ports)
        self.store = Store(self.api)
        self.watches = []
        self.rows = []

    def row(self, name, fn):
        begin = time.monotonic()
        result = fn()
        print(f'  {name}: {result or "ok"} ({time.monotonic() - begin:.1f} s)', flush=True)
        self.rows.append(name)

    def watch(self, *specs):
        """Starts the watches, repeating them up to the count that the run's size requires."""
        count = max(len(specs), -(-WATCHES // 3))
        for i in range(count):
            first = len(self.watches) % len(self.ports)
            self.watches.append(Watch(self.t, *specs[i % len(specs)], self.ports[first:] + self.ports[:first]))

    # ---- rows of 7.4 ----

    def status(self):
        """Row 1: Status on three connections. The version determines which features the apiserver uses."""
        for i in range(3):
            r = Api([self.ports[i % len(self.ports)]]).call(MAINTENANCE + 'Status')
            version = r.version
            assert re.fullmatch(r'\d+\.\d+\.\d+', version), version
            assert tuple(map(int, version.split('.'))) >= (3, 5, 13), version
            assert r.dbSize > 0
        return f'version {version}'

    def create(self):
        """Row 2: creates objects with the create transaction, and repeats one."""
        s = self.store
        for i in range(OBJECTS):
            s.create(pod(i))
        s.create_again(pod(7))
        for i in range(OBJECTS // 20):
            s.create(MAPS + b'ns/%d' % i)
        return f'{len(s.now)} objects of 1-10 KiB'

    def paged_list(self):
        """Row 3: a paginated list with concurrent updates."""
        s, key, pages, rev, seen = self.store, PODS, 0, 0, []
        total = len(s.sorted(PODS))
        frozen = dict(s.now)
        while True:
            r = self.api.range(key, prefix_end(PODS), limit=PAGE, revision=rev)
            if pages == 0:
                rev = r.header.revision
                assert rev == s.rev, (rev, s.rev)
            assert r.header.revision >= rev and r.count == total - PAGE * pages, (r.count, total, pages)
            assert r.more == (r.count > len(r.kvs)) and (len(r.kvs) == PAGE or not r.more)
            seen += r.kvs
            pages += 1
            if not r.more:
                break
            key = r.kvs[-1].key + b'\0'
            for i in range(10):
                s.update(pod(pages * 10 + i))
            s.delete(pod(OBJECTS - pages))
        assert seen == s.sorted(PODS, frozen), 'the pages do not match the state at the first page'
        for i in range(1, pages):
            s.create(pod(OBJECTS - i))
        return f'{pages} pages of {PAGE} at revision {rev}'

    def shapes(self):
        """Gets, counts, exact lists and sizes (7.2)."""
        s, at = self.store, self.store.rev - 5
        assert list(self.api.range(pod(3), limit=1).kvs) == [s.now[pod(3)]]
        r = self.api.range(PODS + b'none', limit=1)
        assert not r.kvs and r.header.revision == s.rev and r.count == 0
        assert list(self.api.range(pod(3), revision=at).kvs) == [s.at(at)[pod(3)]]
        assert list(self.api.range(PODS, prefix_end(PODS), revision=at).kvs) == s.sorted(PODS, s.at(at))
        assert list(self.api.range(ALL, prefix_end(ALL)).kvs) == s.sorted(ALL)
        r = self.api.range(PODS, prefix_end(PODS), count_only=True)
        assert r.count == len(s.sorted(PODS)) and not r.kvs and not r.more
        r = self.api.range(PODS, prefix_end(PODS), keys_only=True)
        assert [(k.key, k.mod_revision, k.value) for k in r.kvs] == [(k.key, k.mod_revision, b'') for k in s.sorted(PODS)]
        assert self.api.range(PODS.rstrip(b'/'), limit=1).header.revision == s.rev
        assert not self.api.range(b'/registry/health').kvs
        for rev in (0, at):
            r = self.api.list_stream(PODS, prefix_end(PODS), revision=rev)
            assert list(r.kvs) == s.sorted(PODS, s.at(rev or s.rev)) and r.header.revision == s.rev and r.count == len(r.kvs)
        expect_status(FUTURE, lambda: self.api.range(pod(3), revision=s.rev + 1000))
        return 'get, list, exact list, count, keys_only, stream'

    def watch_from_list(self):
        """Row 4: watches from the list's revision + 1, and others from the first revision."""
        rev = self.api.range(ALL, prefix_end(ALL), count_only=True).header.revision
        self.watch((PODS, prefix_end(PODS), rev + 1), (ALL, prefix_end(ALL), rev + 1), (pod(3), b'', rev + 1))
        self.watch((PODS, prefix_end(PODS), 2), (MAPS, prefix_end(MAPS), 2), (pod(1), b'', 2))
        return f'{len(self.watches)} watches from {rev + 1} and from 2'

    def updates(self):
        """Rows 5 and 6: update transactions, half of them stale, with a progress request after each batch."""
        s, progress_requests = self.store, 0
        w = WatchStream(self.ports[0])
        w.create(b'/registry/none/', prefix_end(b'/registry/none/'), progress_notify=True)
        assert w.read().created
        for i in range(STALE_TXNS):
            key = pod(s.rnd.randrange(OBJECTS))
            if i % 2:
                s.update(key)
            else:
                s.update_stale(key)
            if i % 20 == 19:
                self.progress(w, s.rev)
                progress_requests += 1
        for i in range(20):
            s.delete_stale(pod(i))
            s.delete(pod(i))
            s.create(pod(i))
        w.close()
        return f'{STALE_TXNS} updates, half stale; {progress_requests} progress requests'

    def progress(self, w, rev):
        """Requests progress until a response with watch ID -1 has reached `rev`."""
        end = time.monotonic() + HANG_S
        while time.monotonic() < end:
            w.progress()
            r = w.read()
            while r.watch_id != -1:
                r = w.read()
            if r.header.revision >= rev:
                return
            time.sleep(0.01)
        raise AssertionError(f'no progress to {rev}')

    def leased(self):
        """Row 7: Event objects under one lease."""
        s = self.store
        lease = s.lease(EVENT_TTL_S)
        count = EVENTS if LONG else EVENTS // 4
        for i in range(count):
            s.create(EVS + b'ns/%d' % i, lease)
        r = self.api.call(LEASE + 'LeaseTimeToLive', ID=lease, keys=True)
        assert r.grantedTTL == EVENT_TTL_S and 0 < r.TTL <= EVENT_TTL_S, r
        keys, want = set(r.keys), {k for k in s.now if k.startswith(EVS)}
        assert keys == want, (sorted(want - keys), sorted(keys - want))
        return f'{count} keys'

    def compactors(self):
        """Row 8: two compactor loops and a watch on their key. Real compactors lag by minutes, so the watches catch
        up first.
        """
        for watch in self.watches:
            watch.wait(self.store.rev)
        w = WatchStream(self.ports[0])
        got = self.api.range(COMPACT_KEY)
        w.create(COMPACT_KEY, start_revision=got.header.revision)
        assert w.read().created
        loops = [Compactor(self.ports, i) for i in range(2)]
        for c in loops:
            c.start()
        for c in loops:
            c.join(HANG_S)
            assert c.error is None, c.error
        won = sorted(r for c in loops for r in c.won)
        assert len(won) == COMPACT_ROUNDS and len(set(won)) == COMPACT_ROUNDS, [c.won for c in loops]
        compacts = [r for c in loops for r in c.compacted]
        assert len(compacts) == COMPACT_ROUNDS - 1, compacts  # the first round has no revision to compact yet
        result = [w.read().events for _ in range(COMPACT_ROUNDS)]
        assert [len(e) for e in result] == [1] * COMPACT_ROUNDS
        assert [e[0].kv.version for e in result] == list(range(1, COMPACT_ROUNDS + 1))
        w.close()
        self.store.rev = max(self.store.rev, *(e[0].kv.mod_revision for e in result))
        self.compacted = max(compacts)
        return f'{COMPACT_ROUNDS} rounds, compactions at {compacts}'

    def compacted_watch(self):
        """Row 9: a watch and a list at a compacted revision."""
        w = WatchStream(self.ports[0])
        w.create(PODS, prefix_end(PODS), start_revision=self.compacted - 1, prev_kv=True, progress_notify=True)
        r = w.read()
        assert r.created and not r.canceled
        r = w.read()
        assert r.canceled and r.compact_revision == self.compacted and r.header.revision == 0, r
        w.close()
        expect_status(COMPACTED, lambda: self.api.range(PODS, prefix_end(PODS), revision=self.compacted - 1))
        assert list(self.api.range(PODS, prefix_end(PODS), revision=self.compacted).kvs) == \
            self.store.sorted(PODS, self.store.at(self.compacted))
        return f'compacted at {self.compacted}'

    def disturbed(self, fn, name):
        """Row 10: writes continue while `fn` injects a fault."""
        s, done, error = self.store, threading.Event(), []

        def disturb():
            try:
                fn()
            except BaseException as e:
                error.append(e)
            done.set()
        before, lost = s.rev, self.api.lost
        thread = threading.Thread(target=disturb)
        thread.start()
        i = after = 0
        while after < WRITES_AFTER or i % 7:
            after += done.is_set()
            key = pod(s.rnd.randrange(OBJECTS))
            if i % 7 == 5:
                s.delete(key)
                s.create(key)
            else:
                s.update(key)
            i += 1
        thread.join()
        if error:
            raise error[0]
        return f'{name}: {s.rev - before} concurrent revisions, {self.api.lost - lost} responses lost, ' \
               f'{s.resolved} found applied'

    def end(self):
        s = self.store
        assert list(self.api.range(ALL, prefix_end(ALL)).kvs) == s.sorted(ALL)
        for watch in self.watches:
            watch.wait(s.rev)
            watch.stop()
            watch.join()
            watch.compare(s.events)
        counts = sum((watch.counts for watch in self.watches), collections.Counter())
        assert counts['events'] and counts['progress'] and counts['bookmarks'] and counts['reconnects'], counts
        return f'{len(s.events)} changes; {len(self.watches)} watches received exactly these: {counts}'


class Compactor(threading.Thread):
    """The compactor loop of one apiserver. A transaction elects the instance that compacts to the previous round's
    revision.
    """

    def __init__(self, ports, number):
        super().__init__(daemon=True)
        self.api, self.number = Api(ports), number
        self.won, self.compacted, self.error = [], [], None

    def run(self):
        try:
            version, rev = 0, 0
            for _ in range(COMPACT_ROUNDS):
                version, rev = self.round(version, rev)
                time.sleep(COMPACT_S)
        except Exception as e:
            self.error = e

    def round(self, version, rev):
        unchanged = compare(COMPACT_KEY, result='EQUAL', version=version)
        r = self.api.call_once(KV + 'Txn', txn([unchanged], [op_put(COMPACT_KEY, b'%d' % rev)], [op_range(COMPACT_KEY)]))
        if not r.succeeded:
            return failure_kv(r).version, r.header.revision
        self.won.append(version)
        if rev != 0:
            self.api.call_once(KV + 'Compact', revision=rev)
            self.compacted.append(rev)
        return version + 1, r.header.revision


def replay(c, disturbances):
    c.row('1 status', c.status)
    c.row('2 create', c.create)
    c.row('3 paged list', c.paged_list)
    c.row('7.2 shapes', c.shapes)
    c.row('4 watches from the list', c.watch_from_list)
    c.row('5, 6 updates and progress', c.updates)
    c.row('7 leased events', c.leased)
    for name, fn in disturbances:
        c.row('10 disturbed', lambda name=name, fn=fn: c.disturbed(fn, name))
    c.watch((PODS, prefix_end(PODS), c.store.rev + 1), (ALL, prefix_end(ALL), 2))
    c.row('8 compactors', c.compactors)
    c.row('9 compacted watch', c.compacted_watch)
    c.row('5, 6 again', c.updates)
    c.row('end', c.end)


@pytest.fixture(params=['cairn', pytest.param('etcd', marks=pytest.mark.nightly)])
def binary(request, t):
    return t.reference('3.7')['etcd'] if request.param == 'etcd' else None


def test_one_member_restarts(t, binary):
    s = t.server(args=ARGS, binary=binary, name='cairn' if binary is None else 'etcd').start()

    def restart(end, s=s):
        time.sleep(0.5)
        end()
        s.start()
        time.sleep(0.5)
    print(f' {s.name}')
    replay(Scenario(t, [s]), [('restart', lambda: restart(s.stop)), ('kill -9', lambda: restart(s.kill))])
    s.stop()


@pytest.mark.nightly
def test_three_members_leader_change(t, binary):
    name = 'cairn' if binary is None else 'etcd'
    c = Cluster(t.part(name), args=ARGS, binary=binary and str(binary)).start()

    def move():
        m = next(m for m in c.members if m is not c.leader())
        ident = c.status([m])[m.url]['header']['member_id']
        c.ctl('move-leader', f'{ident:x}', members=[c.leader()])
        time.sleep(0.5)

    def kill():
        leader = c.leader()
        leader.kill()
        time.sleep(3)
        leader.start()
        c.wait()
    print(f' {name}')
    replay(Scenario(c.t, c.members), [('leadership moved', move), ('leader killed', kill)])
    c.assert_equal()
    for m in c.members:
        m.stop()
