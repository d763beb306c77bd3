#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""make bench-recovery: times the recovery tools on 1 GB, against the time of one checksum."""
import argparse
import os
import pathlib
import shutil
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / 'lib'), str(HERE.parent / 'interop')]
from bench_recovery_backup import restore_latest, segments_from_s3
from bolt_file import db, wipe
from cairn_test import Test
from grpc_client import Client

POD_BYTES = 6500
RUNS = 3


def measure(t, *command):
    """Returns the seconds and the peak MiB, which include this script's own before the exec."""
    os.sync()
    start = time.monotonic()
    process = subprocess.Popen(command, cwd=t.dir, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0, command
    return time.monotonic() - start, usage.ru_maxrss >> 10


def save_and_restore(t, server):
    """Returns {row: (seconds, MiB of the tool)}. Each server gets its own tools."""
    tools, restored = pathlib.Path(server.binary), t.server(name='restored', binary=server.binary)
    rows = {'snapshot save': measure(t, f'{tools}ctl', '--endpoints', server.endpoint, 'snapshot', 'save', 's.db')}
    secs, mib = measure(t, f'{tools}utl', 'snapshot', 'restore', 's.db', '--data-dir', restored.data_dir)
    start = time.monotonic()
    restored.start().ctl('get', '/registry/', '--prefix', '--limit=1')
    rows['snapshot restore, start and first read'] = secs + time.monotonic() - start, mib
    restored.kill()
    shutil.rmtree(restored.data_dir)
    return rows


def snapshots(t, pods):
    for name, program in ('etcd', t.reference('3.7')['etcd']), ('Cairn', t.bin('cairn')):
        s = t.server(name=name, binary=str(program)).start()
        Client(s.client_port).fill(b'/registry/pods/prod/web-', pods, os.urandom(POD_BYTES))
        for _ in range(RUNS):
            rows = save_and_restore(t, s)
            rows['plain copy and fsync'] = measure(t, 'dd', 'if=s.db', 'of=copy.db', 'bs=1M', 'conv=fsync')
            rows['cairnctl get --source'] = measure(t, t.bin('cairnctl'), 'get', '--source=s.db', '/registry/', '--prefix', '--limit=1')
            limit, _ = measure(t, 'openssl', 'sha256', 's.db')
            print(f'{name}, {(t.dir / "s.db").stat().st_size / 1e6:.0f} MB: openssl sha256 {limit:.2f} s',
                  *(f'{row}: {secs:.2f} s, {secs / limit:.2f} times, at most {mib} MiB' for row, (secs, mib) in rows.items()), sep='\n  ')
            for file in 's.db', 'copy.db':
                (t.dir / file).unlink()
        s.kill()
        shutil.rmtree(s.data_dir)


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
    parts = {'snapshot': snapshots, 'rescue': rescue, 'segments': segments_from_s3, 'latest': restore_latest}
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
