"""Rows of bench.py for the overhead of --backup-to: Cairn without and with it, alternately."""
import os
import pathlib
import shutil
import tempfile
import time

from backups import Writer
from bench_watch import Figure, metric
from cluster import Cluster

KEYS, KEYS_QUICK, VALUE = 800_000, 400_000, 1024  # the base backup takes as long as a run
P999_MAX, CPU_MAX = 1.1, 3
PACE_S, PACED_SECS, PACED_SECS_QUICK = 0.002, 60, 20
BOTH = ('without', 'with')
OBJECTS = 'cairn_backup_objects_total'
MEMORY = '/dev/shm'  # a real repository is remote, so its writes must not compete with the WAL for the disk
BASE_BACKUP, PACED = 'backup: puts during a base backup', 'backup: a few hundred writes per second'


class Backup:
    """The backup benchmarks. `bench` starts, fills and loads servers; `tools` is the bench.py module."""

    def __init__(self, bench, tools, binary, remote_dir):
        self.bench, self.tools, self.remote_dir = bench, tools, remote_dir
        self.server, = Cluster(bench.t.part('backup'), size=1, binary=str(binary), args=['--log-level', 'warn']).members
        self.plain = list(self.server.args)
        self.stores = 0

    def store(self):
        return pathlib.Path(self.remote_dir, f'store-{self.stores}')

    def restart(self, mode):
        """Restarts the server with an empty repository, so that the backup starts with a base backup."""
        before, self.stores = self.store(), self.stores + 1
        store = self.store()
        store.mkdir()
        self.server.args = self.plain + (['--backup-to', f'file://{store}'] if mode == 'with' else [])
        self.bench.restart(self.server)
        shutil.rmtree(before, ignore_errors=True)
        return store

    def base_backup(self):
        rate, worst, share = Figure('puts /s', 0, 0, both=BOTH), Figure('put p99.9 us', 0, 0, both=BOTH), []
        for _ in range(self.bench.args.pairs):
            for mode in BOTH:
                store = self.restart(mode)
                while mode == 'with' and not any(store.glob('*/image/*')):
                    time.sleep(0.01)
                r = self.bench.generate(self.server, 'put', '--keys', 10_000, '--prefix', 'beside/', '--connections', 20,
                                        '--streams', 1, '--secs', self.bench.args.secs)
                rate.add(mode, r['rate'])
                worst.add(mode, r['p999_us'])
                if mode == 'with':
                    share.append(metric(self.server, 'cairn_backup_image_timestamp_seconds') == 0)
        ratio = worst.of('with') / worst.of('without')
        self.report(BASE_BACKUP, [rate, worst], f'p99.9: {ratio:.2f}x [at most {P999_MAX}: {"met" if ratio <= P999_MAX else "MISSED"}]',
                 f'the base backup was still running at the end of {sum(share)} of {len(share)} runs')

    def paced(self):
        secs = PACED_SECS_QUICK if self.bench.args.quick else PACED_SECS
        cpu, rate, uploads = Figure('CPU, % of a core', 0, 2, both=BOTH), Figure('puts /s', 0, 0, both=BOTH), \
            Figure('objects per day', 0, 0, both=BOTH)
        for _ in range(self.bench.args.pairs):
            for mode in BOTH:
                self.restart(mode)  # also ends the previous writer
                while mode == 'with' and metric(self.server, 'cairn_backup_image_timestamp_seconds') == 0:
                    time.sleep(0.1)
                writer = Writer(self.server, PACE_S)
                used, objects = self.tools.cpu_of(self.server), metric(self.server, OBJECTS)
                writer.start()
                time.sleep(secs)
                cpu.add(mode, (self.tools.cpu_of(self.server) - used) / secs * 100)
                rate.add(mode, len(writer.acked) / secs)
                uploads.add(mode, (metric(self.server, OBJECTS) - objects) / secs * 86400)
        more = cpu.of('with') - cpu.of('without')
        self.report(PACED, [cpu, rate, uploads], f'overhead: {more:.2f} % of a core [at most {CPU_MAX}: {"met" if more <= CPU_MAX else "MISSED"}]')

    def report(self, name, figures, *more):
        self.bench.report(name, 'without / with', [*(f.text() for f in figures), *more])


def names():
    return [BASE_BACKUP, PACED]


def run(bench, tools, binaries, chosen):
    with tempfile.TemporaryDirectory(dir=MEMORY if os.path.isdir(MEMORY) else None) as remote_dir:
        measure(Backup(bench, tools, binaries['cairn'], remote_dir), bench, chosen)


def measure(b, bench, chosen):
    bench.is_rt = False
    b.server.start().wait_ready()
    keys = KEYS_QUICK if bench.args.quick else KEYS
    bench.fill(b.server, keys, 'key/', VALUE)
    if BASE_BACKUP in chosen:
        b.base_backup()
    if PACED in chosen:
        b.paced()
    b.server.stop()
