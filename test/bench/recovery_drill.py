#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Disaster recovery drill that measures data loss (RPO) and recovery time (RTO).

    make drill ARGS="--runs 50 --jobs 10"

Three members over TLS back up to a directory while a client writes. All members are killed and their data is
deleted. They restart, and one of them runs `cairnctl restore --to latest`.

A run fails unless all members hold the same history, all but the newest writes are present, a resumed watch is
canceled as compacted, and a member with its old disk does not serve. The timings are only printed;
test/e2e/restore/restore_guard_test.py has the regression tests.
"""
import argparse
import concurrent.futures
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / 'lib'))
from backups import Writer, newest, wait_for_revision
from cairn_test import HANG_S, Test
from join import JoinCluster
from shell_restore import Command, lose_all

VALUE_BYTES, BATCH = 1024, 12  # one batch fits in an HTTP/2 frame
UPLOAD_HANG_S = 1800  # a first base backup of several GiB is slow


def fill(c, mib):
    """Writes `mib` MiB of 1 KiB values under /registry/."""
    count = mib * 1024
    load = c.t.build / 'test' / 'bench' / 'cairn_load'
    s = str(c.dir)
    subprocess.run([str(load), '--endpoints', f'127.0.0.1:{c.leader().client_port}', '--op', 'fill', '--count',
                    str(-(-count // BATCH)), '--batch', str(BATCH), '--keys', str(count), '--value', str(VALUE_BYTES), '--streams', '3',
                    '--prefix', '/registry/', '--cacert', s + '/member/ca.crt',
                    '--cert', s + '/admin.pem', '--key', s + '/admin.pem'], check=True, stdout=subprocess.DEVNULL)


def wait_for_upload(t, url, rev):
    end = time.monotonic() + UPLOAD_HANG_S
    while True:
        try:
            return wait_for_revision(t, url, rev)
        except AssertionError:
            if time.monotonic() > end:
                raise


def destroy_cluster(c, old):
    """Kills all members and removes their data. Returns the time of the loss.

    The first member's data directory is moved to `old`, so that it can be brought back later.
    """
    for m in c.members:
        m.process.kill()
    at = time.time()
    for m in c.members:
        m.process.wait(HANG_S)
    shutil.move(c.members[0].data_dir, old)
    for m in c.members[1:]:
        shutil.rmtree(m.data_dir)
    return at


def restore_cluster(c):
    """Restarts the machines and restores. Returns the seconds from the command until a read succeeds."""
    restore = Command(random.choice(lose_all(c).members), 'restore', '--yes', '--to=latest')
    begin = time.monotonic()
    while c.ctl('get', 'x', ok=False)[2] != 0:
        assert time.monotonic() < begin + UPLOAD_HANG_S, [m.log()[-2000:] for m in c.members]
        time.sleep(0.1)
    took = time.monotonic() - begin
    assert restore.process.wait(UPLOAD_HANG_S) == 0, restore.details()
    return took


def check_guarantees(c, w, rev, old):
    """Checks the restored data, the cancellation of old watches, and the rejection of an old disk."""
    kept = [a for a in w.acked if a[1] <= rev]
    assert c.ctl('get', 'n/', '--prefix', '--count-only', '--write-out=fields')[0].find(f'"Count" : {len(kept)}\n') >= 0, len(kept)
    c.assert_equal()
    assert 'compacted' in c.ctl('watch', 'n/', '--prefix', f'--rev={rev}', ok=False)[1]
    delayed_member = c.members[0]
    delayed_member.stop()
    shutil.move(delayed_member.data_dir, c.t.dir / 'new')
    shutil.move(old, delayed_member.data_dir)
    delayed_member.start()
    delayed_member.wait_for_log('cluster ID mismatch')
    assert c.ctl('endpoint', 'health', members=[delayed_member], ok=False)[2] != 0


def drill(t, args):
    """Runs one drill. Returns (seconds of acknowledged writes lost, seconds until the cluster served)."""
    url = f'file://{t.dir}/store'
    (t.dir / 'store').mkdir()
    c = lose_all(JoinCluster(t, args=['--quota-backend-bytes', str(8 << 30)]))
    c.ctl('bootstrap')
    if args.mib > 0:
        fill(c, args.mib)
    for m in c.members:  # enable the backup on a cluster that already has data
        m.stop()
    c.args += [f'--backup-to={url}']
    c.start()
    w = Writer(c.leader(), pause_s=0.002)
    w.connect = w.member.connect
    w.start()
    while len(w.acked) < 100:
        time.sleep(0.05)
    begin = time.monotonic()
    wait_for_upload(t, url, w.acked[-1][1])
    print(f'{t.dir.name}: the first base backup finished after {time.monotonic() - begin:.0f} s', flush=True)
    time.sleep(random.uniform(0, 8))  # a random point between two uploads
    at = destroy_cluster(c, t.dir / 'old')
    w.join(HANG_S)
    rev = newest(t, url)[0][0]
    missing = [a for a in w.acked if a[1] > rev]
    lost = at - missing[0][2] if missing else 0
    took = restore_cluster(c)
    check_guarantees(c, w, rev, t.dir / 'old')
    return lost, took


def run_once(t, i, args):
    part = t.part(f'run-{i + 1}')
    part.processes = []
    try:
        lost, took = drill(part, args)
    finally:
        part.close(False)
    print(f'run {i + 1}: the oldest lost write was {lost:.2f} s old; served {took:.1f} s after the command', flush=True)
    return lost, took


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--runs', type=int, default=3)
    ap.add_argument('--jobs', type=int, default=1, help='clusters to run in parallel')
    ap.add_argument('--mib', type=int, default=0, help='MiB of values to load under /registry/ first')
    args = ap.parse_args()
    t = Test((HERE.parent.parent / args.build).resolve(), 'drill')
    try:
        with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
            got = list(pool.map(lambda i: run_once(t, i, args), range(args.runs)))
    finally:
        t.close(False)
    for label, figures in zip(('writes lost, s', 'serving after, s'), zip(*got)):
        print(f'{label}: median {statistics.median(figures):.2f}, max {max(figures):.2f}, of {len(figures)} runs')


if __name__ == '__main__':
    main()
