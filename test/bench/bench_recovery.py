#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""make bench-recovery: times the recovery tools on 1 GB, against the time of one checksum."""
import argparse
import os
import pathlib
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / 'lib'), str(HERE.parent / 'interop')]
from bolt_file import db, wipe
from cairn_test import Test
from grpc_client import Client

POD_BYTES = 6500
RUNS = 3


def measure(t, *command):
    """Returns the seconds and the peak MiB, which include this script's own before the exec."""
    start = time.monotonic()
    process = subprocess.Popen(command, cwd=t.dir, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, command
    return time.monotonic() - start, usage.ru_maxrss >> 10


def read_one_key(t, pods):
    s = t.server().start()
    Client(s.client_port).fill(b'/registry/pods/prod/web-', pods, os.urandom(POD_BYTES))
    s.ctl('snapshot', 'save', 's.db')
    s.stop()
    print(f'snapshot: {(t.dir / "s.db").stat().st_size / 1e6:.0f} MB')
    for _ in range(RUNS):
        limit, _ = measure(t, 'openssl', 'sha256', 's.db')
        secs, mib = measure(t, t.bin('cairnctl'), 'get', '--source=s.db', '/registry/', '--prefix', '--limit=1')
        print(f'openssl sha256 {limit:.2f} s; get --source {secs:.2f} s, {secs / limit:.2f} times, at most {mib} MiB')


def rescue(t, pods):
    """etcd's directory has the usual five WAL segments, and loses both meta pages."""
    s = t.server(binary=str(t.reference('3.7')['etcd']), args=['--unsafe-no-fsync', '--snapshot-count=100']).start()
    client = Client(s.client_port)
    client.fill(b'/registry/pods/prod/web-', pods * 8 // 10, os.urandom(POD_BYTES))
    s.ctl('snapshot', 'save', 'base.db')
    client.fill(b'/registry/pods/test/web-', pods * 2 // 10, os.urandom(POD_BYTES))
    s.kill()
    for segment in sorted(s.data_dir.glob('member/wal/*.wal'))[:-5]:
        segment.unlink()
    wipe(db(s), [0, 1])
    for flags in [[], ['--base=base.db']] * RUNS:
        secs, mib = measure(t, t.bin('cairnutl'), 'recover', s.data_dir, 'out.db', *flags)
        print(f'recover of {db(s).stat().st_size / 1e6:.0f} MB', *flags, f'{secs:.1f} s, at most {mib} MiB')
        (t.dir / 'out.db').unlink()


def main():
    parts = {'snapshot': read_one_key, 'rescue': rescue}
    ap = argparse.ArgumentParser(description=__doc__)
    ap.add_argument('--build', default='build')
    ap.add_argument('--pods', type=int, default=150_000)
    ap.add_argument('--only', choices=parts)
    args = ap.parse_args()
    for name in [args.only] if args.only else parts:
        t = Test((HERE.parent.parent / args.build).resolve(), name)
        try:
            parts[name](t, args.pods)
        finally:
            t.close(False)


if __name__ == '__main__':
    main()
