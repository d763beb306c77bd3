"""Emulates the watch caches of kube-apiservers (client-api 7.2). Each watch resumes from its last revision + 1 after a
disconnect, and records every event for comparison with the model.

Checked while reading: revisions ascend, no revision is split across responses, and no event arrives at or below an
earlier bookmark. The final comparison also checks prev_kv.
"""
import collections
import itertools
import threading
import time
import zlib

from api import WATCH, create_watch, encode, pb
from cairn_test import HANG_S, until
from grpc_client import UNAVAILABLE, Client, Status

HEADERS = (('hasleader', 'true'), ('source', 'cache'), ('client-api-version', '3.7'))
PROGRESS_S = 0.1  # interval between progress requests, as in the apiserver


def summary(e):
    """Returns a short form of an Event that differs if any field does."""
    return e.type, e.kv.key, e.kv.mod_revision, zlib.crc32(encode(e))


class Watch(threading.Thread):
    """One watch on its own connection."""

    def __init__(self, t, key, end, rev, ports):
        super().__init__(name=f'the watch of {key!r} from {rev}', daemon=True)
        self.key, self.end, self.rev, self.ports = key, end, rev, ports
        self.next_rev, self.bookmark, self.is_done = rev, 0, False
        self.events, self.counts = [], collections.Counter()
        t.at_end.append(self.stop)
        self.start()

    def stop(self):
        self.is_done = True

    def requests(self):
        yield create_watch(self.key, self.end, start_revision=self.next_rev, progress_notify=True, prev_kv=True)
        while True:
            yield pb.WatchRequest(progress_request=pb.WatchProgressRequest())
            time.sleep(PROGRESS_S)

    def run(self):
        for port in itertools.takewhile(lambda _: not self.is_done, itertools.cycle(self.ports)):
            client = Client(port)
            try:
                call = client.start(WATCH, self.requests(), HEADERS)
                while not self.is_done:
                    self.receive(call.next())
            except Status as e:
                assert e.code == UNAVAILABLE or self.is_done, e
                self.counts['reconnects'] += 1
                time.sleep(PROGRESS_S)
            client.close()

    def receive(self, r):
        assert not r.canceled and not r.compact_revision, f'{self.name} was canceled: {r}'
        if revs := [e.kv.mod_revision for e in r.events]:
            assert self.next_rev <= revs[0] and revs == sorted(revs), f'{self.name}: {revs}, expected at least {self.next_rev}'
            assert r.header.revision >= revs[-1], 'the header is older than its events'
            self.events += map(summary, r.events)
            self.counts['events'] += len(revs)
            self.next_rev = revs[-1] + 1
        elif not r.created:
            assert r.header.revision >= self.bookmark, 'the bookmark revision decreased'
            self.counts['progress' if r.watch_id == -1 else 'bookmarks'] += 1
            self.bookmark, self.next_rev = r.header.revision, max(self.next_rev, r.header.revision + 1)

    def wait(self, rev):
        """Waits until the watch has received all events up to the revision."""
        until(f'{self.name} reaches {rev}', lambda: max(self.bookmark, self.rev - 1) >= rev or not self.is_alive(), 5 * HANG_S)
        assert self.is_alive(), f'{self.name} has failed'

    def compare(self, events):
        """Asserts that the watch recorded exactly the matching `events` of the model, in order."""
        want = [summary(pb.Event(type=int(e.kv is None), kv=e.kv or {'key': e.key, 'mod_revision': e.rev}, prev_kv=e.prev))
                for e in events if e.rev >= self.rev and (self.key <= e.key < self.end if self.end else e.key == self.key)]
        for i, (a, b) in enumerate(itertools.zip_longest(want, self.events)):
            assert a == b, f'{self.name}, event {i}'
