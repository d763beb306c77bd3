# SPDX-License-Identifier: Apache-2.0
"""Differential fuzzing of KV and Maintenance requests: etcd and Cairn must return equal responses.

For each of etcd 3.5, 3.6 and 3.7, etcd creates a data directory with a few leases and stops. etcd and Cairn start on
copies of it, so they have the same compatibility version and IDs. The generator in test/interop/diff then sends the
same requests to both.

In the uncached mode, Cairn commits each write at once and has no page cache, and half of its reads miss the kernel's.

On a difference, the test prints the seed, both responses and a minimized request list that reproduces it on fresh
servers.

DIFF_REQUESTS  generated requests per version (34000, over 100,000 in total)
DIFF_UNCACHED  the same for the uncached mode (200000)
DIFF_SEED      seed of the first version (1)
"""
import os

import pytest

import reference
from diff_pair import CHECKED_REQUESTS, SEED, Pair, generator, run_generator

REQUESTS = int(os.environ.get('DIFF_REQUESTS', '34000'))
UNCACHED_REQUESTS = int(os.environ.get('DIFF_UNCACHED', '200000'))
# Maximum number of replays during minimization. Each starts a fresh pair of servers.
SHRINK_TRIES = 40
PRINTED_LINES, PRINTED_BYTES = 40, 2000


class Shrinker:
    """Minimizes a request log whose last request shows a difference.

    Removed requests are replaced by padding puts that bring fresh servers to the same revision.
    """

    def __init__(self, t, binary, pair, log):
        self.t, self.binary, self.pair = t, binary, pair
        self.lines = log.read_text().splitlines()
        self.tries = 0

    def pad_before(self, line):
        _, before, compacted = line.split()[:3]
        return f'@pad {before} {compacted}'

    def reproduces(self, lines):
        """Replays `lines` on fresh servers. Returns the difference report, or None if there is no difference."""
        self.tries += 1
        path = self.t.dir / 'replay.log'
        path.write_text('\n'.join(lines) + '\n')
        self.pair.fresh()
        status, text = run_generator(self.t, self.binary, self.pair, ['-level', self.pair.version,
                                                                     '-replay', str(path)])
        self.pair.drop()
        return text if status == 1 else None

    def suffix(self):
        """Returns the shortest suffix of 1, 4, 16, ... requests that reproduces the difference, or None."""
        count = 1
        while self.tries < SHRINK_TRIES:
            lines = self.lines[-count:]
            first = next(line for line in lines if not line.startswith('@'))
            if self.reproduces([self.pad_before(first), *lines]):
                return [self.pad_before(first), *lines]
            if count >= len(self.lines):
                return None
            count *= 4
        return None

    def without(self, lines):
        """Returns the replacement for `lines`: padding up to their final revision, or nothing."""
        written = [line.split() for line in lines if not line.startswith('@restart')]
        revs = [w[1] if w[0] == '@pad' else w[3] for w in written]
        return [f'@pad {revs[-1]} -1'] if revs else []

    def run(self):
        lines = self.suffix()
        if lines is None:
            return None
        step = len(lines) // 2
        while step >= 1 and self.tries < SHRINK_TRIES:
            at = 1
            while at < len(lines) - 1 and self.tries < SHRINK_TRIES:
                end = min(at + step, len(lines) - 1)
                shorter = lines[:at] + self.without(lines[at:end]) + lines[end:]
                if len(shorter) < len(lines) and self.reproduces(shorter):
                    lines = shorter
                else:
                    at = end
            step //= 2
        return lines


def report(t, binary, pair, log, text):
    print(text)
    pair.drop()
    shrink = Shrinker(t, binary, pair, log)
    lines = shrink.run()
    if lines is None:
        print('the difference does not reproduce on fresh servers')
    else:
        path = t.build / 'interop' / f'diff-{pair.version}.log'
        path.write_text('\n'.join(lines) + '\n')
        print(f'{len(lines)} lines reproduce it ({shrink.tries} tries; interop-diff -replay {path}), the last:')
        print('\n'.join(line[:PRINTED_BYTES] for line in lines[-PRINTED_LINES:]))


def fuzz(t, version, seed, requests=REQUESTS, is_uncached=False):
    etcd, binary = reference.programs(t.build, version)['etcd'], generator(t)
    pair = Pair(t, etcd, version)
    if is_uncached:
        pair.ours.args += ['--page-cache', '1', '--backend-batch-limit', '1']
        pair.ours.env = t.cold_reads()
    pair.fresh()
    log = t.dir / 'requests.log'
    status, text = run_generator(t, binary, pair, [
        '-level', version, '-seed', str(seed), '-requests', str(requests), '-log', str(log),
        f'-check={requests >= CHECKED_REQUESTS and not is_uncached}', f'-uncached={is_uncached}'])
    assert pair.ours.process.poll() is None, f'Cairn exited:\n{text}\n{pair.ours.log()[-2000:]}'
    if status == 1 and 'DIFFERENCE' in text:
        report(t, binary, pair, log, text)
    else:
        print(text)
    assert status == 0, f'seed {seed}, level {version}: {pair.ours.log()[-2000:] if status > 1 else "see above"}'


def test_diff_3_5(t):
    fuzz(t, '3.5', SEED)


def test_diff_3_6(t):
    fuzz(t, '3.6', SEED + 1)


def test_diff_3_7(t):
    fuzz(t, '3.7', SEED + 2)


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_uncached(t, version):
    fuzz(t, version, SEED + int(version[-1]), UNCACHED_REQUESTS, is_uncached=True)


@pytest.mark.nightly
def test_uncached_short(t):
    fuzz(t, '3.7', SEED, 6000, is_uncached=True)
