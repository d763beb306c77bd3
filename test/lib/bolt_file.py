"""Reads the page tree of a bbolt database file and corrupts pages (docs/etcd/storage-formats.md 1)."""
import collections
import os
import struct

PAGE = 4096
BRANCH, BUCKET = 1, 1

Run = collections.namedtuple('Run', 'page pages is_branch bucket parent')


def runs(data):
    """Returns a Run (a page with its overflow pages) for each node reachable from the newest meta page.

    `data` is the content of the file. `bucket` is None for the pages of the root bucket.
    """
    _, root = max((struct.unpack_from('<Q', data, meta + 64), struct.unpack_from('<Q', data, meta + 32)[0]) for meta in (0, PAGE))
    out, left = [], [(root, None, None)]
    while left:
        page, bucket, parent = left.pop()
        _, flags, count, overflow = struct.unpack_from('<QHHI', data, page * PAGE)
        out.append(Run(page, overflow + 1, flags == BRANCH, bucket, parent))
        for at in range(page * PAGE + 16, page * PAGE + 16 * (count + 1), 16):
            if flags == BRANCH:
                left.append((struct.unpack_from('<Q', data, at + 8)[0], bucket, page))
                continue
            kind, pos, key_len, _ = struct.unpack_from('<IIII', data, at)
            inner = struct.unpack_from('<Q', data, at + pos + key_len)[0] if kind == BUCKET else 0
            if inner != 0:
                left.append((inner, bytes(data[at + pos:at + pos + key_len]), page))
    return out


def wipe(path, pages):
    """Overwrites the pages with these numbers with 0xee bytes."""
    with open(path, 'r+b') as f:
        for page in pages:
            os.pwrite(f.fileno(), b'\xee' * PAGE, page * PAGE)


def without_checksums(data):
    """Returns the file as bbolt would have written it, so that any byte of a value can be changed."""
    out = bytearray(data)
    for run in runs(data):
        elements = run.page * PAGE + 16
        count = struct.unpack_from('<H', data, run.page * PAGE + 10)[0]
        for i in range(count):
            kind, pos, key_len, value_len = struct.unpack_from('<IIII', data, elements + 16 * i)
            if run.is_branch:
                struct.pack_into('<I', out, elements + 16 * count + 5 * i, 0)
            elif kind == BUCKET and value_len == 21:
                struct.pack_into('<I', out, elements + 16 * i + pos + key_len + 16, 0)
    for meta in (0, PAGE):
        out[meta + 80:meta + 160] = bytes(80)
    return bytes(out)


def db(m):
    return m.data_dir / 'member/snap/db'


def forge(path, text):
    """Changes the text without changing any CRC32C over it, by adding the generator polynomial."""
    data = path.read_bytes()
    forged = bytes(a ^ b for a, b in zip(text, b'\xf1\x76\xec\x05\x01'.ljust(len(text), b'\0')))
    assert text in data
    path.write_bytes(data.replace(text, forged))
