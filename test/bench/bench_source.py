#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""make bench-source: reads one key from a large snapshot, and compares the time with that of its checksum."""
import argparse
import os
import pathlib
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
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


def main():
    ap = argparse.ArgumentParser(description=__doc__)
    ap.add_argument('--build', default='build')
    ap.add_argument('--pods', type=int, default=150_000)
    args = ap.parse_args()
    t = Test((HERE.parent.parent / args.build).resolve(), 'source')
    try:
        s = t.server().start()
        Client(s.client_port).fill(b'/registry/pods/prod/web-', args.pods, os.urandom(POD_BYTES))
        s.ctl('snapshot', 'save', 's.db')
        s.stop()
        print(f'snapshot: {(t.dir / "s.db").stat().st_size / 1e6:.0f} MB')
        for _ in range(RUNS):
            limit, _ = measure(t, 'openssl', 'sha256', 's.db')
            secs, mib = measure(t, t.bin('cairnctl'), 'get', '--source=s.db', '/registry/', '--prefix', '--limit=1')
            print(f'openssl sha256 {limit:.2f} s; get --source {secs:.2f} s, {secs / limit:.2f} times, at most {mib} MiB')
    finally:
        t.close(False)


if __name__ == '__main__':
    main()
