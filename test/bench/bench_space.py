"""Rows of bench.py for database size and background I/O.

Churn: keys are overwritten continuously, near the quota. Both servers are compacted after each round, concurrently
with the load. etcd is also defragmented then, as its operators do with a cron job.

Background I/O: the latency of open-loop puts at a fixed rate during a large compaction, a defragmentation and a
snapshot save. Cairn is also measured during the scrub that follows a start, with and without a first base backup.
"""
import collections
import os
import pathlib
import shutil
import statistics
import tempfile
import threading
import time

from bench_backup import MEMORY
from bench_watch import Figure, metric
from cairn_test import until

QUOTA = 256 << 20
VALUE = 1000
RECORD = VALUE + 48  # bytes per record in the file: revision, key, create and mod revisions, value
KEYS = QUOTA * 3 // 10 // VALUE  # live keys; with one round of overwrites, etcd's file reaches 90 % of the quota
SECS, SECS_QUICK = 90, 40
FILE_MAX, STALL_MS_MAX = 1.3, 100
CHURN = 'space: churn at 90 % of the quota'
BACKGROUND = 'space: puts during background I/O'
BACKGROUND_RATE, BACKGROUND_SECS, BACKGROUND_MAX, ITERATION_MS_MAX = 1000, 5, 1.5, 5
QUIET_SECS = 12  # baseline measurement before each job
STOLEN_MAX = 2  # CPU steal time per second, in 10 ms ticks
JOB_SECS_MAX = 1800
SAVED = 'snapshot.db'
STALLS, BUSY_STALLS = 'cairn_loop_stalls_total', 'cairn_loop_busy_stalls_total'
JOBS = ('compaction', 'defragmentation', 'snapshot')
# Jobs that only Cairn has. Each begins at startup and ends with this log message.
OWN_JOBS = {'scrub': 'rebuilt the freelist of the database', 'backup': 'base backup completed'}
Second = collections.namedtuple('Second', 'puts stolen stalls busy_stalls')


class Churn:
    def __init__(self, bench, label, server):
        self.bench, self.label, self.server = bench, label, server
        self.sizes, self.records, self.loads, self.is_stopped = [], [], [], False

    def sample(self, filled):
        """Samples the file size and the number of records needed: live keys plus uncompacted revisions.

        `filled` is the revision after the initial load.
        """
        while not self.is_stopped:
            self.sizes.append(metric(self.server, 'etcd_mvcc_db_total_size_in_bytes'))
            now, compacted = (metric(self.server, f'etcd_debugging_mvcc_{revision_kind}_revision')
                              for revision_kind in ('current', 'compact'))
            self.records.append(KEYS + now - max(compacted, filled))
            time.sleep(0.3)

    def peak_size_ratio(self):
        """Returns the peak file size divided by the peak size needed. Every compaction cycle needs that peak again."""
        return max(self.sizes) / (max(self.records) * RECORD)

    def maintain(self, revision):
        self.server.ctl('--command-timeout', '600s', 'compact', str(revision), ok=False)
        if self.label == 'etcd':
            self.server.ctl('--command-timeout', '600s', 'defrag', ok=False)

    def run(self, secs, revision):
        end, work = time.monotonic() + secs, None
        sampler = threading.Thread(target=self.sample, args=(revision(self.server),))
        sampler.start()
        try:
            while time.monotonic() < end:
                self.bench.run_number += 1
                self.loads.append(self.bench.generate(self.server, 'put', '--keys', KEYS, '--prefix', 'churn/', '--value', VALUE,
                                                      '--connections', 20, '--streams', 1, '--count', KEYS))
                if work is not None:
                    work.join()
                work = threading.Thread(target=self.maintain, args=(revision(self.server),))
                work.start()
        finally:
            self.is_stopped = True
            sampler.join()
            if work is not None:
                work.join()


class BackgroundJobs:
    """Runs background jobs on one server. About half of the keys in its store have a second version."""

    def __init__(self, bench, tools, server, remote_dir, is_cairn):
        self.bench, self.tools, self.server, self.remote_dir = bench, tools, server, pathlib.Path(remote_dir)
        self.keys = (bench.args.mib << 20) // (VALUE + 100)
        self.is_cairn, self.log_from, self.log_seen, self.stalls_seen = is_cairn, 0, '', None
        self.give_priority()
        bench.fill(server, self.keys, 'up/', VALUE)
        self.load('--count', self.keys // 2, '--streams', 5)

    def load(self, *how, ok=True):
        self.bench.run_number += 1
        return self.bench.generate(self.server, 'put', '--keys', self.keys, '--prefix', 'up/', '--value', VALUE, '--connections', 20, *how,
                                   ok=ok)

    def ctl(self, *args):
        """Runs etcdctl. cairnctl would read a saved snapshot again, which is not work of the server."""
        self.server.ctl('--command-timeout', f'{JOB_SECS_MAX}s', *args, ctl='etcdctl', ok=False, timeout=2 * JOB_SECS_MAX)

    def do(self, job):
        if job == 'compaction':
            self.ctl('compact', str(self.tools.revision(self.server)), '--physical')
        elif job == 'defragmentation':
            self.ctl('defrag')
        elif job == 'snapshot':
            self.ctl('snapshot', 'save', str(self.remote_dir / SAVED))
        elif job in OWN_JOBS:
            until(OWN_JOBS[job], lambda: OWN_JOBS[job] in self.log_seen, JOB_SECS_MAX)

    def restart(self, job):
        self.log_from, self.log_seen = len(self.server.log()), ''
        if job == 'backup':
            self.server.args += ['--backup-to', f'file://{self.remote_dir}']
        self.bench.restart(self.server)
        self.give_priority()

    def give_priority(self):
        if self.bench.args.rt == 'always':
            self.tools.set_priority(self.server.process.pid, True)

    def during(self, job):
        """Runs puts during a job ('' for none).

        Returns (the samples during the job, all samples including padding up to BACKGROUND_SECS, the job's duration).
        """
        took = []

        def work():
            begin = time.monotonic()
            self.do(job)
            took.append(time.monotonic() - begin)
        thread, self.stalls_seen = threading.Thread(target=work), self.stalls()
        thread.start()
        seconds = []
        while len(seconds) < (BACKGROUND_SECS if job else QUIET_SECS) or thread.is_alive():
            seconds.append(self.second(ok=not job))
        thread.join()
        (self.remote_dir / SAVED).unlink(missing_ok=True)  # only now, because deleting it also causes I/O
        return (seconds[:max(1, round(took[0]))] if job else seconds), seconds, took[0]

    def second(self, ok):
        stalls, stolen = self.stalls_seen, stolen_ticks()
        puts = self.load('--rate', BACKGROUND_RATE, '--secs', 1, '--streams', 5, ok=ok)
        stolen = stolen_ticks() - stolen
        self.stalls_seen = self.stalls()
        self.log_seen = self.server.log()[self.log_from:]  # between loads, because it takes milliseconds of CPU
        return Second(puts, stolen, *(now - before for now, before in zip(self.stalls_seen, stalls)))

    def stalls(self):
        page = self.server.get('/metrics', timeout=60)[1].splitlines() if self.is_cairn else []
        return [sum(float(line.split()[-1]) for line in page if line.startswith(name)) for name in (STALLS, BUSY_STALLS)]


def without_steal(seconds):
    return [s for s in seconds if s.stolen < STOLEN_MAX]


def p99_of(seconds):
    """Returns the median of the per-second p99 latencies. Ignores seconds with CPU steal, unless all have it."""
    return statistics.median(s.puts['p99_us'] for s in without_steal(seconds) or seconds)


def stolen_ticks():
    return int(pathlib.Path('/proc/stat').read_text().split(None, 9)[8])


def remote_directory(bench):
    """Returns a temporary directory for snapshots and backups: in memory if it fits, otherwise on the server's disk."""
    fits_in_memory = os.path.isdir(MEMORY) and shutil.disk_usage(MEMORY).free >= 2 * bench.args.mib << 20
    return tempfile.TemporaryDirectory(dir=MEMORY if fits_in_memory else bench.t.dir)


def run_background(bench, tools, binaries):
    with remote_directory(bench) as remote_dir:
        measure_background(bench, tools, binaries, remote_dir)


class BackgroundFigures:
    def __init__(self):
        jobs = (*JOBS, *OWN_JOBS)
        self.quiet = Figure('baseline put p99, us', 0, 0)
        self.p99 = {job: Figure(f'... during a {job}, relative to baseline', -1, 2, BACKGROUND_MAX) for job in jobs}
        self.longest = {job: Figure(f'max latency during a {job}, ms', -1, 0) for job in jobs}
        self.took = {job: Figure(f'{job}, s', 0, 1) for job in jobs}
        self.failed = Figure('puts that timed out', -1, 0, 0)
        self.seconds = {}

    def measure(self, label, runner):
        quiet, during, all_seconds = [], {}, []
        for job in (*JOBS, *OWN_JOBS) if label == 'cairn' else JOBS:
            quiet += runner.during('')[0]  # measured again for each job, because disk speed varies
            if job in OWN_JOBS:
                runner.restart(job)
            during[job], seconds, took = runner.during(job)
            all_seconds += seconds
            self.longest[job].add(label, max(s.puts['max_us'] for s in seconds) / 1000)
            self.took[job].add(label, took)
        self.quiet.add(label, p99_of(quiet))
        for job, seconds in during.items():
            self.p99[job].add(label, p99_of(seconds) / p99_of(quiet))
        self.failed.add(label, sum(s.puts['errors'] for s in all_seconds))
        self.seconds[label] = {'quiet': quiet, **during}

    def stalls(self, phase, seconds):
        steal_free = without_steal(seconds)
        return (f'loop iterations above {ITERATION_MS_MAX} ms {phase}: {sum(s.stalls for s in seconds):.0f} in {len(seconds)} s, '
                f'{sum(s.busy_stalls for s in seconds):.0f} of them CPU-bound; '
                f'{sum(s.stalls for s in steal_free):.0f} in the {len(steal_free)} s without CPU steal')

    def lines(self):
        figures = (self.quiet, *self.p99.values(), *self.longest.values(), *self.took.values(), self.failed)
        ours = self.seconds['cairn']
        return [*(f.text() for f in figures),
                self.stalls('during background I/O', [s for job in (*JOBS, *OWN_JOBS) for s in ours[job]]),
                self.stalls('at baseline', ours['quiet']),
                *(f'seconds of {label} without CPU steal: ' +
                  ', '.join(f'{job} {len(without_steal(s))} of {len(s)}' for job, s in jobs.items()) for label, jobs in self.seconds.items())]


def measure_background(bench, tools, binaries, remote_dir):
    figures = BackgroundFigures()
    quota = max(8 << 30, 4 * bench.args.mib << 20)
    if bench.args.slow_disk:  # Go makes system calls directly, so LD_PRELOAD does not affect etcd
        binaries = {'cairn': binaries['cairn']}
    for label, binary in binaries.items():
        server = bench.t.server(binary=binary, name=f'background-{label}', args=['--quota-backend-bytes', str(quota)])
        if bench.args.slow_disk:
            server.env = {'LD_PRELOAD': str(bench.t.build / 'test' / 'bench' / 'libcairn_slow_disk.so')}
        server.start()
        bench.is_rt = True  # real clients run on other machines
        figures.measure(label, BackgroundJobs(bench, tools, server, remote_dir, label == 'cairn'))
        server.stop()
    bench.report(BACKGROUND, f'{bench.args.mib} MiB, {BACKGROUND_RATE} puts /s', figures.lines())


def names():
    return [CHURN, BACKGROUND]


def run(bench, tools, binaries, chosen):
    if CHURN in chosen:
        run_churn(bench, tools, binaries)
    if BACKGROUND in chosen:
        run_background(bench, tools, binaries)


def run_churn(bench, tools, binaries):
    file, last = Figure('peak file size / peak size needed', -1, 2, FILE_MAX), Figure('final file size / live data', -1, 2)
    stall, p99 = Figure('max put latency, ms', -1, 0, STALL_MS_MAX), Figure('put p99 us', -1, 0)
    rate = Figure('puts /s', 1, 0)
    bench.is_rt = False
    for label, binary in binaries.items():
        server = bench.t.server(binary=binary, name=f'space-{label}', args=['--log-level', 'warn', '--quota-backend-bytes', str(QUOTA)])
        server.start()
        bench.fill(server, KEYS, 'churn/', VALUE)
        churn = Churn(bench, label, server)
        churn.run(SECS_QUICK if bench.args.quick else SECS, tools.revision)
        file.add(label, churn.peak_size_ratio())
        last.add(label, metric(server, 'etcd_mvcc_db_total_size_in_bytes') / (KEYS * VALUE))
        stall.add(label, max(r['max_us'] for r in churn.loads) / 1000)
        p99.add(label, statistics.median(r['p99_us'] for r in churn.loads))
        rate.add(label, sum(r['ops'] for r in churn.loads) / sum(r['ops'] / r['rate'] for r in churn.loads))
        server.stop()
    lines = [f.text() for f in (file, last, stall, p99, rate)]
    bench.report(CHURN, 'etcd with periodic defragmentation / Cairn without', lines)
