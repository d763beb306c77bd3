"""A repository with more segments than a member could upload during a test. See docs/reference/backup-format.md."""
import hashlib
import struct

from api import field
from backups import put, server
from tiny_s3 import KEYS, TinyS3

RAW_BLOCK_BYTES = 128 << 10


def message(values):
    return b''.join(field(number, value) for number, value in values.items())


def uncompressed_frame(content):
    frame = b'\x28\xb5\x2f\xfd\x00\x50'  # zstd's magic number, no flags, a window of 1 MiB
    for at in range(0, len(content), RAW_BLOCK_BYTES):
        block = content[at:at + RAW_BLOCK_BYTES]
        frame += (len(block) << 3 | (at + len(block) == len(content))).to_bytes(3, 'little') + block
    return frame


def segment(seal, revision, value):
    """Returns an object in which `revision` creates the key k/REVISION."""
    kv = message({1: b'k/%06d' % revision, 2: revision, 3: revision, 4: 1, 5: value})
    content = field(1, message({1: struct.pack('>QcQ', revision, b'_', 0), 2: kv}))
    header = message({1: 2, 2: 1, 3: 2, 6: revision - 1, 7: revision, 8: seal[6], 9: len(content), 16: message({**seal, 10: bytes(32)})})
    before, after = struct.pack('<II', 0x184d2a50, len(header)) + header[:-32], uncompressed_frame(content)
    return before + hashlib.sha256(before + after).digest() + after


def long_log(t, count, value=b'v'):
    """Returns a TinyS3 with a real base backup and `count` segments of one put each, and the names of those."""
    s3 = TinyS3(t)
    s = server(t, s3.url, name=f'source{s3.server_port}')
    s.env = KEYS
    put(s.start(), 'first')
    s.stop()
    s3.objects = {name: body for name, body in s3.objects.items() if '/log/' not in name}
    _, timeline, _, base, _ = max(name for name in s3.objects if '/image/' in name).split('/')
    start, time, _ = base.split('-')
    timeline_id = int.from_bytes(hashlib.sha256(s3.objects[f'prod/{timeline}/origin']).digest()[:8], 'big') | 1
    names, link = [], {}
    for revision in range(int(start) + 1, int(start) + 1 + count):
        name, index = f'{timeline}/log/{revision:019}-{revision - 1:019}-{time}-00000000.zst', revision + 100
        names.append(f'prod/{name}')
        s3.objects[names[-1]] = segment({1: name.encode(), 2: timeline_id, **link, 6: index, 8: revision}, revision, value)
        link = {3: name.encode(), 4: revision, 5: index}
    s3.requests.clear()
    return s3, names
