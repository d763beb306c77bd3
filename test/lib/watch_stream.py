"""A Watch stream on h2raw, so that the test decides when the server may send."""
import h2raw
from api import WATCH, create_watch, pb


def short(e):
    """Formats an event as "PUT k=v@rev (was old@rev)"."""
    text = f'{e.EventType.Name(e.type)} {e.kv.key.decode()}{"" if e.type else "=" + e.kv.value.decode()}@{e.kv.mod_revision}'
    return text + (f' (was {e.prev_kv.value.decode()}@{e.prev_kv.mod_revision})' if e.HasField('prev_kv') else '')


def describe(r):
    """Formats a WatchResponse for comparison."""
    out = [f'id={r.watch_id}', *(n for n in ('created', 'canceled', 'fragment') if getattr(r, n)), f'rev={r.header.revision}']
    out += [f'compacted={r.compact_revision}'] if r.compact_revision else []
    out += [f'"{r.cancel_reason}"'] if r.cancel_reason else []
    return ' '.join(out + [short(e) for e in r.events])


class WatchStream:
    """One Watch stream on its own connection. `window` is in bytes. `certs` is a directory from tools/setup/certs.sh."""

    def __init__(self, port, window=1 << 20, headers=(), certs=None):
        self.peer = h2raw.Peer(port, window=window, headers=headers, wrap=certs and h2raw.tls_context(certs).wrap_socket)
        self.id = self.peer.open(path=WATCH)
        self.stream, self.close = self.peer.streams[self.id], self.peer.close

    def send(self, request):
        self.peer.send(h2raw.data(self.id, request))

    def half_close(self):
        self.peer.send(h2raw.frame(h2raw.DATA, h2raw.END_STREAM, self.id))

    def create(self, key, end=b'', **options):
        self.send(create_watch(key, end, **options))

    def cancel(self, watch_id):
        self.send(pb.WatchRequest(cancel_request={'watch_id': watch_id}))

    def progress(self):
        self.send(pb.WatchRequest(progress_request=pb.WatchProgressRequest()))

    def read(self):
        """Returns the next WatchResponse. Fails if the stream ends."""
        self.peer.wait(self.id, 1)
        assert self.stream.messages, self.stream.status
        return pb.WatchResponse.FromString(self.stream.messages.pop(0))

    def wait_end(self):
        self.peer.wait(self.id)
