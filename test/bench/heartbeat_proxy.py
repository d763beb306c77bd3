"""A TCP proxy for a member's peer port that records the gaps between Raft heartbeats, as followers see them.

Followers connect to the leader and read its messages from GET /raft/stream/message. The body is chunked, and each
message has an eight-byte length prefix. Uses only the standard library.
"""
import socket
import threading
import time

HEARTBEAT = 8  # raftpb.MsgHeartbeat
READ_BYTES = 1 << 16
PATH = b'GET /raft/stream/message'


class HeartbeatParser:
    """Parses the response stream of one connection and calls `on_heartbeat` for each heartbeat."""

    def __init__(self, on_heartbeat):
        self.on_heartbeat, self.bytes, self.body, self.is_head, self.chunk = on_heartbeat, b'', b'', True, 0

    def feed(self, data):
        self.bytes += data
        if self.is_head:
            head, end, rest = self.bytes.partition(b'\r\n\r\n')
            if not end:
                return
            self.is_head, self.bytes = False, rest
            self.is_chunked = b'chunked' in head.lower()
        if not self.is_chunked:
            self.body, self.bytes = self.body + self.bytes, b''
        while self.is_chunked and self.read_chunk():
            pass
        while len(self.body) >= 8:
            size = int.from_bytes(self.body[:8], 'big')
            if len(self.body) < 8 + size:
                break
            if self.body[8:10] == bytes((8, HEARTBEAT)):
                self.on_heartbeat()
            self.body = self.body[8 + size:]

    def read_chunk(self):
        """Moves chunk data into the body. Returns True if another chunk may follow."""
        if self.chunk == 0:
            line, end, rest = self.bytes.lstrip(b'\r\n').partition(b'\r\n')
            if not end:
                return False
            self.chunk, self.bytes = int(line, 16), rest
        piece = self.bytes[:self.chunk]
        self.body, self.bytes, self.chunk = self.body + piece, self.bytes[len(piece):], self.chunk - len(piece)
        return self.chunk == 0 and bool(self.bytes)


class Proxy:
    def __init__(self, port, to):
        self.to, self.gaps, self.last = to, [], {}
        self.listener = socket.create_server(('127.0.0.1', port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            s, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=(s,), daemon=True).start()

    def serve(self, client):
        try:
            server = socket.create_connection(('127.0.0.1', self.to))
            for s in (client, server):
                s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            first = client.recv(READ_BYTES)
            server.sendall(first)
            ident = object()
            watcher = HeartbeatParser(lambda: self.record(ident)) if first.startswith(PATH) else None
            threading.Thread(target=self.pump, args=(client, server, None), daemon=True).start()
            self.pump(server, client, watcher)
        except OSError:
            client.close()

    def record(self, ident):
        now = time.monotonic()
        if ident in self.last:
            self.gaps.append((now, now - self.last[ident]))
        self.last[ident] = now

    @staticmethod
    def pump(source, sink, watcher):
        try:
            while data := source.recv(READ_BYTES):
                sink.sendall(data)
                if watcher is not None:
                    watcher.feed(data)
        except OSError:
            pass
        for s in (source, sink):
            s.close()

    def longest(self, since):
        return max((gap for at, gap in self.gaps if at >= since), default=0.0)
