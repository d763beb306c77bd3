"""Obtains an authentication token, which the command-line tools do not reveal."""
from cairn_test import HANG_S
from h2client import DATA, END_STREAM, Client, field
from watch_stream import fields


def login(port, name, password):
    """Calls Authenticate on a local plaintext port and returns the token."""
    c = Client(port, timeout=HANG_S)
    try:
        stream = c.call('/etcdserverpb.Auth/Authenticate', field(1, name.encode()) + field(2, password.encode()))
        data, has_ended = b'', False
        while not has_ended:
            kind, flags, at, payload = c.read_frame()
            data += payload if at == stream and kind == DATA else b''
            has_ended = at == stream and flags & END_STREAM
        return dict(fields(data[5:]))[2].decode()
    finally:
        c.close()
