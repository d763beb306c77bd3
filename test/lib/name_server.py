"""A DNS server for tests. It answers A, AAAA, PTR and SRV queries over UDP and TCP from a dict, in threads of the test process.

records: {('m1.test.example', 'A'): ['127.0.0.1'], ('_x._tcp.test.example', 'SRV'): [(priority, weight, port,
target)]}

All other names get NXDOMAIN. The C library always queries port 53 of the server in /etc/resolv.conf, so the test
runs in private mount and network namespaces (see private_namespaces), where that file is replaced.
"""
import contextlib
import ctypes
import ipaddress
import os
import pathlib
import shutil
import socketserver
import struct
import subprocess
import tempfile
import threading

from cairn_test import Skip

CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000
RESOLV_CONF = 'nameserver 127.0.0.1\nsearch search.example\noptions timeout:1 attempts:1\n'

A, PTR, AAAA, SRV = 1, 12, 28, 33
TYPES = {A: 'A', PTR: 'PTR', AAAA: 'AAAA', SRV: 'SRV'}
OK, NAME_ERROR = 0, 3
UDP_BYTES_MAX = 512


def namespaces():
    return [os.readlink(f'/proc/thread-self/ns/{x}') for x in ('mnt', 'net')]


@contextlib.contextmanager
def private_namespaces(resolv_conf=RESOLV_CONF):
    """Moves the calling thread into new mount and network namespaces, in which /etc/resolv.conf has this content.

    Threads and processes that it starts inherit them. Raises Skip if they cannot be created.
    """
    libc, outside, directory = ctypes.CDLL(None, use_errno=True), namespaces(), os.getcwd()
    if shutil.which('ip') is None:
        raise Skip('iproute2 is not installed')
    with open('/proc/thread-self/ns/mnt') as mnt, open('/proc/thread-self/ns/net') as net:
        if libc.unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise Skip('a private name server needs root and namespaces')
        try:
            assert all(a != b for a, b in zip(namespaces(), outside)), 'not running in private namespaces'
            redirect_resolver(resolv_conf)
            yield
        finally:
            libc.unshare(CLONE_FS)  # setns rejects a thread that shares its root directory with others
            libc.setns(mnt.fileno(), CLONE_NEWNS)
            libc.setns(net.fileno(), CLONE_NEWNET)
            assert namespaces() == outside, f'cannot leave the namespaces: {os.strerror(ctypes.get_errno())}'
            os.chdir(directory)


def redirect_resolver(resolv_conf):
    subprocess.run(['mount', '--make-rprivate', '/'], check=True)  # the host must not see the next mount
    subprocess.run(['ip', 'link', 'set', 'lo', 'up'], check=True)
    with tempfile.NamedTemporaryFile('w') as f:
        f.write(resolv_conf)
        f.flush()
        subprocess.run(['mount', '--bind', f.name, '/etc/resolv.conf'], check=True)
    assert pathlib.Path('/etc/resolv.conf').read_text() == resolv_conf


def wire_name(name):
    """Encodes a domain name in DNS wire format."""
    labels = [x.encode() for x in name.rstrip('.').split('.') if x]
    return b''.join(bytes([len(x)]) + x for x in labels) + b'\0'


def parse_question(packet):
    """Returns (name, type, raw question section)."""
    at, labels = 12, []
    while packet[at]:
        labels.append(packet[at + 1:at + 1 + packet[at]].decode())
        at += 1 + packet[at]
    return '.'.join(labels).lower(), struct.unpack('>H', packet[at + 1:at + 3])[0], packet[12:at + 5]


def data(kind, value):
    """Encodes the RDATA of a record."""
    if kind != SRV:
        return wire_name(value) if kind == PTR else ipaddress.ip_address(value).packed
    return struct.pack('>HHH', *value[:3]) + wire_name(value[3])


class NameServer:
    """Serves `records` on port 53. `queries` lists the received (name, type) pairs. Names in `silent` get no reply over UDP.

    Create it only inside private_namespaces().
    """
    def __init__(self, addresses=('127.0.0.1',)):
        self.records, self.queries, self.silent = {}, [], set()
        names = self

        class Udp(socketserver.BaseRequestHandler):
            def handle(self):
                packet, sock = self.request
                if parse_question(packet)[0] not in names.silent:
                    sock.sendto(names.answer(packet, UDP_BYTES_MAX), self.client_address)

        class Tcp(socketserver.StreamRequestHandler):
            def handle(self):
                size = struct.unpack('>H', self.rfile.read(2))[0]
                answer = names.answer(self.rfile.read(size), 65535)
                self.wfile.write(struct.pack('>H', len(answer)) + answer)

        for server in [kind((address, 53), handler) for address in addresses
                       for kind, handler in ((socketserver.ThreadingUDPServer, Udp), (socketserver.ThreadingTCPServer, Tcp))]:
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()

    def add_host(self, name, address):
        self.records = self.records | {(name, 'AAAA' if ':' in address else 'A'): [address],
                                       (ipaddress.ip_address(address).reverse_pointer, 'PTR'): [name]}

    def answer(self, packet, size_max):
        """Returns the response packet, truncated if it exceeds `size_max` bytes."""
        name, kind, question = parse_question(packet)
        self.queries.append((name, TYPES.get(kind, str(kind))))
        known = {n for n, _ in self.records}
        values = self.records.get((name, TYPES.get(kind)), [])
        code = OK if name in known else NAME_ERROR
        body = b''.join(b'\xc0\x0c' + struct.pack('>HHIH', kind, 1, 60, len(d)) + d
                        for d in (data(kind, v) for v in values))
        flags, count = 0x8180 | code, len(values)
        if 12 + len(question) + len(body) > size_max:
            flags, count, body = flags | 0x0200, 0, b''  # TC bit: the client retries over TCP
        return packet[:2] + struct.pack('>HHHHH', flags, 1, count, 0, 0) + question + body
