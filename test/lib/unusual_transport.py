# SPDX-License-Identifier: Apache-2.0
"""A socket wrapper that behaves legally but unusually: small TLS records, key updates and one-byte writes.

TLS uses libssl through ctypes, because Python's ssl module can neither negotiate max_fragment_length (RFC 6066
section 4) nor send a KeyUpdate (RFC 8446 section 4.6.3).
"""
import ctypes
import dataclasses
import socket
from ctypes import c_char_p, c_int, c_long, c_uint8, c_void_p

TLS12, TLS13 = 0x303, 0x304
FRAGMENT_CODES = {512: 1, 1024: 2, 2048: 3, 4096: 4}
BUFFER_BYTES = 1 << 18
# Constants of openssl/ssl.h
SET_MIN_PROTO_VERSION, SET_MAX_PROTO_VERSION = 123, 124
ERROR_WANT_READ, ERROR_ZERO_RETURN = 2, 6
KEY_UPDATE_REQUESTED = 1

libssl = ctypes.CDLL('libssl.so.3')
for _name, _result, *_arguments in [
        ('TLS_client_method', c_void_p), ('SSL_CTX_new', c_void_p, c_void_p), ('SSL_new', c_void_p, c_void_p),
        ('SSL_free', None, c_void_p), ('SSL_ctrl', c_long, c_void_p, c_int, c_long, c_void_p),
        ('SSL_set_alpn_protos', c_int, c_void_p, c_char_p, c_int), ('SSL_set_bio', None, c_void_p, c_void_p, c_void_p),
        ('SSL_set_tlsext_max_fragment_length', c_int, c_void_p, c_uint8), ('SSL_get_session', c_void_p, c_void_p),
        ('SSL_SESSION_get_max_fragment_length', c_uint8, c_void_p), ('SSL_connect', c_int, c_void_p),
        ('SSL_do_handshake', c_int, c_void_p), ('SSL_key_update', c_int, c_void_p, c_int),
        ('SSL_shutdown', c_int, c_void_p), ('SSL_get_error', c_int, c_void_p, c_int),
        ('SSL_read', c_int, c_void_p, c_char_p, c_int), ('SSL_write', c_int, c_void_p, c_char_p, c_int),
        ('BIO_s_mem', c_void_p), ('BIO_new', c_void_p, c_void_p), ('BIO_read', c_int, c_void_p, c_char_p, c_int),
        ('BIO_write', c_int, c_void_p, c_char_p, c_int), ('ERR_get_error', ctypes.c_ulong),
        ('ERR_reason_error_string', c_char_p, ctypes.c_ulong), ('ERR_clear_error', None)]:
    getattr(libssl, _name).restype, getattr(libssl, _name).argtypes = _result, _arguments
CONTEXT = libssl.SSL_CTX_new(libssl.TLS_client_method())  # accepts any server certificate


@dataclasses.dataclass(frozen=True)
class Quirks:
    """How a client differs from an ordinary one. The defaults describe an ordinary plaintext client."""
    tls: int = 0                      # TLS12 or TLS13
    max_fragment: int = 0             # the negotiated limit for TLS records, a key of FRAGMENT_CODES
    key_update_bytes: int = 0         # request a key update after this much plaintext in either direction
    record_bytes: int = 16384         # the most plaintext in a TLS record that the client sends
    write_bytes: int = BUFFER_BYTES   # the most bytes in one write to the socket
    receive_buffer: int = 0           # SO_RCVBUF
    window: int = 1 << 20             # the HTTP/2 stream window, which the client extends only once it is exhausted
    half_close: bool = False          # end the request side of a stream before reading its responses

    def wrap_socket(self, s, server_hostname=None, alpn=b'http/1.1'):
        """Wraps a connected socket. The name and the first arguments are those of ssl.SSLContext.wrap_socket."""
        s.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return TlsTransport(s, self, alpn) if self.tls else Transport(s, self)


def pieces(data, size):
    return (data[at:at + size] for at in range(0, len(data), size))


class Transport:
    """A plaintext connection. The methods that it does not define are the socket's."""

    def __init__(self, s, quirks):
        self.s, self.quirks = s, quirks

    def __getattr__(self, name):
        return getattr(self.s, name)

    def sendall(self, data):
        for piece in pieces(data, self.quirks.write_bytes):
            self.s.sendall(piece)

    def send(self, data):
        self.sendall(data)
        return len(data)

    def half_close(self):
        self.s.shutdown(socket.SHUT_WR)


class TlsTransport(Transport):
    """A TLS connection. OpenSSL uses memory buffers, so the socket's timeout and `write_bytes` apply to the ciphertext."""

    def __init__(self, s, quirks, alpn):
        super().__init__(s, quirks)
        self.buffer, self.bytes_with_key = ctypes.create_string_buffer(BUFFER_BYTES), 0
        self.is_half_closed = False
        self.ssl = libssl.SSL_new(CONTEXT)
        self.input, self.output = (libssl.BIO_new(libssl.BIO_s_mem()) for _ in range(2))
        libssl.SSL_set_bio(self.ssl, self.input, self.output)
        for command in (SET_MIN_PROTO_VERSION, SET_MAX_PROTO_VERSION):
            assert libssl.SSL_ctrl(self.ssl, command, quirks.tls, None) == 1
        assert libssl.SSL_set_alpn_protos(self.ssl, bytes([len(alpn)]) + alpn, 1 + len(alpn)) == 0
        code = FRAGMENT_CODES[quirks.max_fragment] if quirks.max_fragment else 0
        assert libssl.SSL_set_tlsext_max_fragment_length(self.ssl, code) == 1
        while (result := libssl.SSL_connect(self.ssl)) != 1:
            self.flush()
            assert self.fill(result), 'the connection was closed during the handshake'
        self.flush()
        if code:
            assert libssl.SSL_SESSION_get_max_fragment_length(libssl.SSL_get_session(self.ssl)) == code

    def __del__(self):
        libssl.SSL_free(self.ssl)

    def flush(self):
        while (n := libssl.BIO_read(self.output, self.buffer, BUFFER_BYTES)) > 0:
            super().sendall(ctypes.string_at(self.buffer, n))

    def fill(self, result):
        """Receives ciphertext after a call that failed with `result`. Returns False at the end of the connection."""
        error = libssl.SSL_get_error(self.ssl, result)
        if error == ERROR_ZERO_RETURN:
            return False
        if error != ERROR_WANT_READ:
            reason = libssl.ERR_reason_error_string(libssl.ERR_get_error())
            libssl.ERR_clear_error()
            raise AssertionError(f'TLS error {error}: {reason}')
        data = self.s.recv(BUFFER_BYTES)
        libssl.BIO_write(self.input, data, len(data))
        return bool(data)

    def update_key_if_due(self, transferred_bytes):
        self.bytes_with_key += transferred_bytes
        if 0 < self.quirks.key_update_bytes <= self.bytes_with_key:
            self.bytes_with_key = 0
            assert libssl.SSL_key_update(self.ssl, KEY_UPDATE_REQUESTED) == 1 and libssl.SSL_do_handshake(self.ssl) == 1
            self.flush()

    def sendall(self, data):
        if self.is_half_closed:
            raise BrokenPipeError
        for piece in pieces(bytes(data), self.quirks.record_bytes):
            assert libssl.SSL_write(self.ssl, piece, len(piece)) == len(piece)
            self.update_key_if_due(len(piece))
        self.flush()

    def recv(self, size):
        """Returns at most `size` bytes from all records that have arrived, or b'' at the end of the connection."""
        out = bytearray()
        while len(out) < size:
            n = libssl.SSL_read(self.ssl, self.buffer, min(size - len(out), BUFFER_BYTES))
            if n > 0:
                out += ctypes.string_at(self.buffer, n)
            elif out and libssl.SSL_get_error(self.ssl, n) == ERROR_WANT_READ or not self.fill(n):
                break
        self.update_key_if_due(len(out))
        return bytes(out)

    def half_close(self):
        """Sends close_notify and then FIN."""
        self.is_half_closed = True
        libssl.SSL_shutdown(self.ssl)
        self.flush()
        super().half_close()
