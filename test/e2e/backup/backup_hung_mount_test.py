# SPDX-License-Identifier: Apache-2.0
"""Tests --backup-to on a network file system whose server is down. Every access blocks forever, but the member must
still serve requests and shut down.

The file system is a FUSE mount without a daemon, in a private mount namespace. Requires root.
"""
import ctypes
import os

from cairn_test import Skip

CLONE_NEWNS, MS_REC, MS_PRIVATE, MNT_DETACH = 0x20000, 0x4000, 0x40000, 2


def mount_hung_file_system(directory):
    """Returns the FUSE descriptor. Accesses block while it is open and fail after it is closed."""
    libc = ctypes.CDLL(None, use_errno=True)
    directory.mkdir()
    try:
        if libc.unshare(CLONE_NEWNS) != 0 or libc.mount(None, b'/', None, MS_REC | MS_PRIVATE, None) != 0:
            raise OSError('cannot create a mount namespace')
        fd = os.open('/dev/fuse', os.O_RDWR)
        options = f'fd={fd},rootmode=40000,user_id=0,group_id=0'.encode()
        if libc.mount(b'dead', str(directory).encode(), b'fuse', 0, options) != 0:
            raise OSError('no FUSE')
    except OSError as e:
        raise Skip(f'a hung file system needs root and FUSE: {e}') from e
    return fd


def test_a_hung_repository_does_not_block_the_member(t):
    mount_point = t.dir / 'share'
    fd = mount_hung_file_system(mount_point)
    try:
        s = t.server(args=['--backup-to', f'file://{mount_point}', '--backup-interval', '1s'])
        s.create_without_backup().start()
        for i in range(10):
            s.ctl('put', f'k{i % 3}', 'v' * 1000)
        # Uncached reads, hashes and snapshots run on worker threads, which the repository must not block.
        s.ctl('compact', '5')
        s.ctl('defrag')
        s.ctl('snapshot', 'save', str(t.dir / 's.db'))
        assert s.json('endpoint', 'hashkv')[0]['HashKV']['hash'] != 0
        s.stop()
        assert s.log().count('closed etcd server') == 1, s.log()[-3000:]
        s.start()
        assert s.json('get', 'k0')['count'] == 1
        s.stop()
        assert s.log().count('closed etcd server') == 2, s.log()[-3000:]
    finally:
        os.close(fd)
        ctypes.CDLL(None).umount2(str(mount_point).encode(), MNT_DETACH)
