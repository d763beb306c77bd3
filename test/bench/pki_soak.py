#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Soak test of certificate renewal and CA rotation: `make pki-soak`.

Three members with --pki-dir serve clients that never retry. The run fails if one request fails.
"""
import argparse
import pathlib
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parent.parent / 'lib')]
from cairn_test import ROOT, Test
from pki import soak


def main():
    ap = argparse.ArgumentParser(description=__doc__)
    ap.add_argument('--build', default='build')
    ap.add_argument('--renewals', type=int, default=100, help='renewals to wait for, summed over the members')
    ap.add_argument('--validity', type=int, default=30, help='lifetime of the certificates in seconds')
    args = ap.parse_args()
    t = Test((ROOT / args.build).resolve(), 'pki-soak')
    has_passed = False
    try:
        soak(t, args.renewals, args.validity, lambda line: print(line, flush=True))
        has_passed = True
    finally:
        if not has_passed:
            print(f'the logs are in {t.dir}')
        t.close(keep=not has_passed)


if __name__ == '__main__':
    main()
