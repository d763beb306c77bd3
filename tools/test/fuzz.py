#!/usr/bin/env python3
"""Runs the libFuzzer targets under ASan and UBSan, one per core, and prints the executions and coverage of each.

usage: tools/test/fuzz.py [--seconds 600] [--seed N] [TARGET...]   search for bugs; the targets share the time
       tools/test/fuzz.py --smoke [TARGET...]                      for CI: unoptimized, one second each, with a fixed seed

Each target starts from its seeds in test/fuzz/corpus. A search also uses the corpus in $FUZZ_CORPUS (default: fuzz-corpus), extends it and
minimizes it. An input that fails stays in its subdirectory `findings` with the log, and every later search replays it first.
"""
import argparse
import dataclasses
import os
import pathlib
import re
import secrets
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The targets whose input an anonymous client or a peer controls.
EXPOSED = {
    'auth_token', 'backup_status', 'cost_grpc', 'cost_http1', 'cost_http2', 'cost_proxy', 'gateway_json', 'grpc_frame', 'hpack',
    'hpack_diff', 'http1', 'http2_diff', 'http2_server', 'join', 'member_json', 'peer_body', 'peer_message', 'peer_message_stream',
    'peer_msgapp_stream', 'peer_port', 'peer_probe', 'proxy_namespace', 'raft_confchange', 'machine_status', 'tls_cert', 'tls_feed',
    'traceparent', 'watch_req', 'websocket', 'wire_pb', 'wire_raft_request', 'wire_txn',
}
EXPOSED_WEIGHT = 4  # times the duration of another target
INPUT_HANG_S = 60
CORPUS_HANG_S = 900  # for one pass over a corpus
CORES = len(os.sched_getaffinity(0))
HARMLESS_REPORT = 'applying zero offset to null pointer'  # see meson.build


class TargetFailed(Exception):
    pass


@dataclasses.dataclass
class Target:
    name: str
    build: pathlib.Path
    store: pathlib.Path  # holds the corpus and the findings of all targets

    def __post_init__(self):
        self.program = self.build / 'test' / 'fuzz' / f'{self.name}_fuzz'
        self.log = self.build / f'{self.name}_fuzz.log'
        self.corpus, self.findings = self.store / self.name, self.store / 'findings' / self.name

    def run(self, *args, seconds=0):
        """Runs the program and returns its output. Raises TargetFailed."""
        command = [self.program, '-max_len=65536', '-rss_limit_mb=2048', f'-timeout={INPUT_HANG_S}', '-print_funcs=0',
                   f'-artifact_prefix={self.findings}/', *args]
        with open(self.log, 'wb') as log:
            try:
                status = subprocess.run(command, stdout=log, stderr=log, timeout=seconds + CORPUS_HANG_S).returncode
            except subprocess.TimeoutExpired:
                status = 'a timeout'
        output = self.log.read_text(errors='replace')
        reports = [line for line in output.splitlines() if 'runtime error:' in line and HARMLESS_REPORT not in line]
        if status != 0 or reports:
            raise TargetFailed('\n'.join([f'ended with {status}', *reports, *output.splitlines()[-40:]]))
        return output

    def failed_inputs(self):
        return [path for path in sorted(self.findings.iterdir()) if path.suffix != '.log' and not path.name.startswith('slow-unit-')]

    def fuzz(self, seconds, seed):
        """Returns the number of executions and of covered edges."""
        seeds = ROOT.glob(f'test/fuzz/corpus/{self.name}')
        # A whole member has so many coverage features that entropic scheduling takes 90 % of the time.
        entropic = int(not self.name.startswith('cost_'))
        output = self.run(f'-max_total_time={seconds}', f'-seed={seed}', f'-entropic={entropic}', self.corpus, *seeds, seconds=seconds)
        done = re.search(r'^#(\d+)\s+DONE\s+cov: (\d+)', output, re.M)
        if not done:
            raise TargetFailed('reported no coverage')
        return int(done[1]), int(done[2])

    def minimize(self):
        """Removes the inputs that add no coverage. An interruption loses none of the others."""
        known = self.failed_inputs()
        with tempfile.TemporaryDirectory() as merged:
            self.run('-merge=1', merged, self.corpus)
            if self.failed_inputs() != known:
                raise TargetFailed('an input failed during the minimization')
            needed = set(os.listdir(merged))
            shutil.copytree(merged, self.corpus, dirs_exist_ok=True)
        for path in self.corpus.iterdir():
            if path.name not in needed:
                path.unlink()


def run_target(target, seconds, args):
    """Prints the target's row or its failure in one write, and returns whether it passed."""
    for directory in (target.corpus, target.findings):
        directory.mkdir(parents=True, exist_ok=True)
    try:
        for path in target.failed_inputs():
            target.run(path)
        executions, edges = target.fuzz(seconds, args.seed)
        if not args.smoke:
            target.minimize()
    except TargetFailed as e:
        log = shutil.copy(target.log, target.findings / time.strftime('%Y%m%d-%H%M%S.log'))
        inputs = target.failed_inputs() or [f'-runs=0 {target.corpus}']
        replays = ''.join(f'replay: {target.program} -timeout={INPUT_HANG_S} {path}\n' for path in inputs)
        print(f'FAILED {target.name} (see {log}): {e}\n{replays}', end='', flush=True)
        return False
    print(f'{target.name:20} {seconds:7} {executions:11} {edges:6} {len(os.listdir(target.corpus)):6}\n', end='', flush=True)
    return True


def all_targets():
    names = sorted(path.name.removesuffix('_fuzz.c') for path in ROOT.glob('test/fuzz/*_fuzz.c'))
    assert EXPOSED <= set(names), f'EXPOSED names targets that do not exist: {EXPOSED - set(names)}'
    return names


def durations(names, seconds):
    """Divides `seconds` on all cores among the targets. Returns {name: seconds}, longest first."""
    weights = {name: EXPOSED_WEIGHT if name in EXPOSED else 1 for name in names}
    unit = seconds * CORES / sum(weights.values())
    return {name: max(1, min(seconds, round(weights[name] * unit))) for name in sorted(names, key=weights.get, reverse=True)}


def build_targets(build, names):
    programs = [f'test/fuzz/{name}_fuzz' for name in names]
    for command in (['make', '--no-print-directory', '-s', f'{build}/build.ninja'], ['ninja', '-C', build, '-j', str(CORES), *programs]):
        if subprocess.run(command).returncode != 0:
            sys.exit('cannot build the fuzz targets. `tools/setup/deps.sh fuzz` installs clang and its libFuzzer runtime.')


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, usage=argparse.SUPPRESS)
    ap.add_argument('--seconds', type=int, default=600)
    ap.add_argument('--seed', type=int)
    ap.add_argument('--smoke', action='store_true')
    ap.add_argument('targets', nargs='*')
    args = ap.parse_args()
    os.chdir(ROOT)
    names = [name.removesuffix('_fuzz') for name in args.targets] or all_targets()
    if unknown := set(names) - set(all_targets()):
        sys.exit(f'unknown fuzz target {", ".join(unknown)}. The targets are: {" ".join(all_targets())}')
    if args.smoke:
        # Optimizing takes minutes, which only a longer run recovers.
        build, plan = pathlib.Path('build-fuzz-O0'), dict.fromkeys(names, 1)
        store, args.seed = build / 'corpus', args.seed or 1
        shutil.rmtree(store, ignore_errors=True)
    else:
        build, plan = pathlib.Path('build-fuzz'), durations(names, args.seconds)
        store, args.seed = pathlib.Path(os.environ.get('FUZZ_CORPUS') or 'fuzz-corpus'), args.seed or 1 + secrets.randbelow(10**9)
    build_targets(build, names)
    print(f'seed {args.seed}, corpus in {store}\n{"target":20} seconds  executions  edges inputs', flush=True)
    with ThreadPoolExecutor(CORES) as pool:
        results = list(pool.map(lambda name: run_target(Target(name, build, store), plan[name], args), plan))
    print(f'{results.count(True)} passed, {results.count(False)} failed')
    return 0 if all(results) else 1


if __name__ == '__main__':
    sys.exit(main())
