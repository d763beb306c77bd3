"""Differential fuzzing of watch, lease and KV requests against etcd.

Responses must be equal. Each watch must receive the same events from both servers, and these must match the recorded
history. The setup is that of diff_fuzz_test.py, with clean restarts and kill -9 during the run. The generator is
test/interop/diff with -scenario watch.

DIFF_WATCH_REQUESTS  generated requests per version (34000, over 100,000 in total)
DIFF_SEED            seed of the first version (1)
"""
import os

import reference
from diff_pair import CHECKED_REQUESTS, SEED, Pair, generator, run_generator

REQUESTS = int(os.environ.get('DIFF_WATCH_REQUESTS', '34000'))
# With this request limit, watch responses are fragmented at 65536 + 524288 bytes.
REQUEST_BYTES = 65536


class WatchPair(Pair):
    def server(self, binary, prefix):
        s = super().server(binary, prefix)
        s.args += ['--max-request-bytes', str(REQUEST_BYTES)]
        return s


def fuzz(t, version, seed):
    etcd, binary = reference.programs(t.build, version)['etcd'], generator(t)
    pair = WatchPair(t, etcd, version)
    pair.fresh()
    status, text = run_generator(t, binary, pair, [
        '-scenario', 'watch', '-level', version, '-seed', str(seed), '-requests', str(REQUESTS),
        f'-check={"true" if REQUESTS >= CHECKED_REQUESTS else "false"}'])
    print(text)
    assert status == 0, f'seed {seed}, level {version}: {pair.ours.log()[-2000:] if status > 1 else "see above"}'


def test_watch_3_5(t):
    fuzz(t, '3.5', SEED)


def test_watch_3_6(t):
    fuzz(t, '3.6', SEED + 1)


def test_watch_3_7(t):
    fuzz(t, '3.7', SEED + 2)
