"""Faults inside one server process: a wrong clock, failpoints and lost files."""
import os
import pathlib
import shutil
import urllib.error
import urllib.request

from cairn_test import HANG_S, Skip

LOST = 'were removed or replaced'  # in the errors of a member whose files are gone
CLOCK = r'''
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t id, struct timespec *ts)
{
    int rv = (int)syscall(SYS_clock_gettime, id, ts);
    const char *off = getenv("TEST_CLOCK_AHEAD_S");
    if (id == CLOCK_REALTIME && off != NULL) {
        long long ns = ts->tv_sec * 1000000000LL + ts->tv_nsec + (long long)(atof(off) * 1e9);
        *ts = (struct timespec){ns / 1000000000, ns % 1000000000};
    }
    return rv;
}
'''


def clock_ahead(t, seconds):
    """Returns the environment for a process whose wall clock is `seconds` ahead."""
    if shutil.which('cc') is None:
        raise Skip('no compiler to build the clock skew library')
    lib = t.dir / 'clock.so'
    if not lib.exists():
        t.run(['cc', '-shared', '-fPIC', '-o', str(lib), '-x', 'c', '-'], input=CLOCK)
    return {'LD_PRELOAD': str(lib), 'TEST_CLOCK_AHEAD_S': str(seconds)}


def failpoint_request(port, method, path, body=None):
    """Sends a request to the failpoint port. Returns (status, body)."""
    req = urllib.request.Request(f'http://127.0.0.1:{port}{path}', method=method,
                                 data=None if body is None else body.encode())
    try:
        with urllib.request.urlopen(req, timeout=HANG_S) as r:
            return r.status, r.read().decode()
    except urllib.error.HTTPError as e:
        return e.code, e.read().decode()


def throttle(t, kind, per_s):
    """Returns the cgroup.procs file of a new cgroup whose requests of one kind, 'read' or 'write', to the test's disk are limited."""
    device = pathlib.Path('/sys/dev/block/{}:{}'.format(*(f(t.dir.stat().st_dev) for f in (os.major, os.minor)))).resolve()
    v1 = pathlib.Path('/sys/fs/cgroup/blkio')
    group = (v1 if v1.exists() else v1.parent) / f'{t.dir.name}-{len(t.at_end)}'
    try:
        disk = ((device.parent if (device / 'partition').exists() else device) / 'dev').read_text().strip()
        group.mkdir()
        t.at_end.append(group.rmdir)
        name, limit = (f'blkio.throttle.{kind}_iops_device', per_s) if v1.exists() else ('io.max', f'{kind[0]}iops={per_s}')
        (group / name).write_text(f'{disk} {limit}')
    except OSError as e:
        raise Skip(f'this kernel or container does not support I/O throttling: {e}') from e
    return group / 'cgroup.procs'
