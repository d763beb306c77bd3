# SPDX-License-Identifier: Apache-2.0
"""Differential fuzzing of authentication and RBAC: etcd and Cairn must return equal responses.

As in diff_fuzz_test.py, both servers run on copies of one data directory. The generator in test/interop/diff/auth
creates random users, roles, permissions and requests, logs in and out, and disables and enables authentication.

There is one run each for etcd 3.5, 3.6 and 3.7 with simple tokens. One more run uses JWTs, and each server must
accept the other's tokens.

DIFF_REQUESTS  requests per run (10000)
DIFF_SEED      seed of the first run (1)
"""
import os
import pathlib
import subprocess

import reference
from cairn_test import HANG_S
from diff_pair import Pair

HERE = pathlib.Path(__file__).resolve().parent
REQUESTS = int(os.environ.get('DIFF_REQUESTS', '10000'))
SEED = int(os.environ.get('DIFF_SEED', '1'))
# Coverage is enforced only for runs of at least this many requests.
CHECKED_REQUESTS = 10000


def generator(t):
    out = t.build / 'interop' / 'interop-diff-auth'
    out.parent.mkdir(parents=True, exist_ok=True)
    newest = max(f.stat().st_mtime for f in (HERE / 'diff' / 'auth').iterdir())
    if not out.exists() or out.stat().st_mtime < newest:
        reference.go_build(HERE / 'diff', out, './auth')
    return out


def fuzz(t, version, seed, args=(), more=()):
    etcd, binary = reference.programs(t.build, version)['etcd'], generator(t)
    pair = Pair(t, etcd, version)
    for s in pair.theirs, pair.ours:
        s.args += ['--bcrypt-cost', '4', *args]
    pair.fresh()
    cmd = [str(binary), '-reference', pair.theirs.endpoint, '-ours', pair.ours.endpoint, '-level', version,
           '-seed', str(seed), '-requests', str(REQUESTS), *more,
           f'-check={"true" if REQUESTS >= CHECKED_REQUESTS else "false"}']
    r = subprocess.run(cmd, capture_output=True, text=True, errors='replace', timeout=HANG_S * 60)
    print(r.stdout, r.stderr)
    assert r.returncode == 0, f'seed {seed}, level {version}: see above\n{pair.ours.log()[-1000:]}'


def test_auth_3_5(t):
    fuzz(t, '3.5', SEED)


def test_auth_3_6(t):
    fuzz(t, '3.6', SEED + 1)


def test_auth_3_7(t):
    fuzz(t, '3.7', SEED + 2)


def test_auth_jwt(t):
    key = t.dir / 'jwt.pem'
    subprocess.run(['openssl', 'genpkey', '-algorithm', 'ed25519', '-out', str(key)], check=True,
                   capture_output=True, timeout=HANG_S)
    fuzz(t, '3.7', SEED + 3, ['--auth-token', f'jwt,priv-key={key},sign-method=EdDSA,ttl=24h'], ['-jwt'])
