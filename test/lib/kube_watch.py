"""Emulates the watch caches of kube-apiservers (client-api 7.2). Worker processes hold many watches, resume from the
last revision + 1 after a disconnect, and record every event for comparison with the model.

Checked while reading: revisions ascend, no revision is split across responses, and no event arrives at or below an
earlier bookmark. The final comparison also checks prev_kv.
"""
import multiprocessing
import selectors
import time
import traceback
import zlib

import grpc_client
from grpc_client import HANG_S, ConnectionLost
from h2client import field
from watch_stream import fields, signed

WATCH = '/etcdserverpb.Watch/Watch'
HEADERS = (('hasleader', 'true'), ('source', 'cache'), ('client-api-version', '3.7'))
PROGRESS_S = 0.1  # interval between progress requests, as in the apiserver


def create_body(key, end, rev):
    return field(1, field(1, key) + (field(2, end) if end else b'') + field(3, rev) + field(4, 1) + field(6, 1))


def kv_line(data):
    f = dict(fields(data))
    return f.get(1, b''), f.get(2, 0), f.get(3, 0), f.get(4, 0), zlib.crc32(f.get(5, b'')), f.get(6, 0)


def event_line(data):
    """Returns (mod revision, text) for an encoded event, in the format of expected_line."""
    f = dict(fields(data))
    kv, prev = kv_line(f[2]), kv_line(f[3]) if 3 in f else None
    return kv[2], line('DELETE' if f.get(1, 0) else 'PUT', kv, prev)


def line(kind, kv, prev):
    return f'{kind} {kv} was {prev}'


def kv_row(kv):
    return (kv.key, kv.create, kv.mod, kv.version, zlib.crc32(kv.value), kv.lease)


def expected_line(e):
    """Returns the text for an Event of the model."""
    kv = kv_row(e.kv) if e.kv is not None else (e.key, 0, e.rev, 0, 0, 0)
    return line('PUT' if e.kv is not None else 'DELETE', kv, kv_row(e.prev) if e.prev is not None else None)


class Watch:
    """One watch on its own connection. It writes its events to the file `path`."""

    def __init__(self, number, key, end, rev, ports, path):
        self.number, self.key, self.end, self.ports, self.at = number, key, end, ports, number
        self.next_rev, self.bookmark, self.synced_rev = rev, 0, rev - 1
        self.out = open(path, 'w')
        self.client, self.stream, self.queries = None, None, 0.0
        self.counts = {'events': 0, 'bookmarks': 0, 'progress': 0, 'reconnects': -1, 'no leader': 0}

    def connect(self):
        """Opens the watch on the next port. Returns False if the caller should retry."""
        try:
            self.at += 1
            self.client = grpc_client.Client(self.ports[self.at % len(self.ports)])
            self.stream = self.client.open(WATCH, create_body(self.key, self.end, self.next_rev), end=False,
                                           headers=HEADERS)
        except ConnectionLost:
            self.client = None
            return False
        self.counts['reconnects'] += 1
        return True

    def request(self):
        if self.client is not None and time.monotonic() - self.queries >= PROGRESS_S:
            self.queries = time.monotonic()
            self.client.more(self.stream, field(3, b''))

    def read(self):
        """Processes the available responses. Raises ConnectionLost when the connection or stream has ended."""
        self.client.pump()
        s = self.client.streams[self.stream]
        for m in s.take():
            self.response(fields(m))
        if s.status is not None:
            self.counts['no leader'] += s.status == (14, 'etcdserver: no leader')
            assert s.status[0] == 14, s.status
            raise ConnectionLost(str(s.status))

    def response(self, f):
        one = dict(f)
        rev, ident = dict(fields(one.get(1, b''))).get(3, 0), signed(one.get(2, 0))
        assert not one.get(4) and not one.get(5), f'watch {self.number} was cancelled: {one.get(6)} {one.get(5)}'
        events = [v for n, v in f if n == 11]
        if not events:
            if not one.get(3):
                assert rev >= self.bookmark, 'the bookmark revision decreased'
                self.counts['progress' if ident == -1 else 'bookmarks'] += 1
                self.synced_rev = self.bookmark = max(rev, self.bookmark)
                self.next_rev = max(self.next_rev, rev + 1)
            return
        revs = []
        for data in events:
            mod, text = event_line(data)
            assert mod >= self.next_rev, f'watch {self.number}: revision {mod}, expected at least {self.next_rev}'
            assert not revs or mod >= revs[-1], 'out of order'
            revs.append(mod)
            self.out.write(text + '\n')
        assert rev >= revs[-1], 'the header is older than its events'
        self.counts['events'] += len(events)
        self.next_rev = revs[-1] + 1

    def drop(self):
        if self.client is not None:
            self.client.close()
            self.client = None


def run(watches, pipe):
    """Entry point of a worker process. Sends the final counts, or a traceback."""
    try:
        pipe.send(Follower(watches, pipe).run())
    except Exception:
        pipe.send(traceback.format_exc())
        pipe.recv()


class Follower:
    """The watches of one worker process.

    It receives a revision on the pipe and replies True once all watches have reached it. None ends the process.
    """

    def __init__(self, watches, pipe):
        self.pipe, self.watches = pipe, [Watch(*w) for w in watches]
        self.wanted, self.is_done = None, False
        self.sel = selectors.DefaultSelector()
        self.sel.register(pipe, selectors.EVENT_READ, None)

    def run(self):
        while not self.is_done:
            for w in self.watches:
                if w.client is None and w.connect():
                    self.sel.register(w.client.sock, selectors.EVENT_READ, w)
            for key, _ in self.sel.select(0.05):
                if key.data is None:
                    self.wanted = self.pipe.recv()
                    self.is_done = self.wanted is None
                else:
                    self.call_or_drop(key.data, Watch.read)
            for w in self.watches:
                self.call_or_drop(w, Watch.request)
            if self.wanted is not None and all(w.synced_rev >= self.wanted for w in self.watches):
                self.wanted = None
                self.pipe.send(True)
        for w in self.watches:
            w.out.close()
        return [w.counts for w in self.watches]

    def call_or_drop(self, w, fn):
        try:
            fn(w)
        except ConnectionLost:
            self.sel.unregister(w.client.sock)
            w.drop()


class Watches:
    """A set of worker processes. Call start for each group of watches, and finish once."""

    def __init__(self, t):
        self.t, self.groups, self.specs = t, [], []

    def start(self, specs, ports):
        """Starts a process with one watch per (key, end, start revision) in `specs`."""
        group = []
        for key, end, rev in specs:
            number = len(self.specs)
            path = self.t.dir / f'watch-{number}.txt'
            self.specs.append((key, end, rev, path))
            group.append((number, key, end, rev, ports, path))
        ours, theirs = multiprocessing.Pipe()
        p = multiprocessing.Process(target=run, args=(group, theirs), daemon=True)
        p.start()
        self.groups.append((p, ours))

    def request(self, message):
        """Sends `message` to every process and returns their replies."""
        for _, pipe in self.groups:
            pipe.send(message)
        answers = []
        for _, pipe in self.groups:
            assert pipe.poll(HANG_S * 5), 'the watches did not reach the revision'
            answers.append(pipe.recv())
            assert not isinstance(answers[-1], str), answers[-1]
        return answers

    def wait(self, rev):
        """Waits until every watch has received all events up to the revision."""
        self.request(rev)

    def finish(self):
        """Stops the processes and returns their summed counters."""
        total = {}
        for counts in (c for group in self.request(None) for c in group):
            for k, v in counts.items():
                total[k] = total.get(k, 0) + v
        for p, _ in self.groups:
            p.join()
        return total

    def compare(self, events):
        """Asserts that each watch recorded exactly the matching `events`, in order."""
        lines = [(e.rev, e.key, expected_line(e)) for e in events]
        for number, (key, end, rev, path) in enumerate(self.specs):
            want = [text for r, k, text in lines if r >= rev and (k == key if not end else key <= k < end)]
            got = path.read_text().splitlines()
            for i, (a, b) in enumerate(zip(want, got)):
                assert a == b, f'watch {number} of {key!r} from {rev}, event {i}:\n  wanted {a}\n     got {b}'
            assert len(want) == len(got), f'watch {number} of {key!r} from {rev}: {len(got)} of {len(want)} events'
