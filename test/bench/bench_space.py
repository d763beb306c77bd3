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
FILE_MOST, STALL_MS_MOST = 1.3, 100
CHURN = 'space: churn at 90 % of the quota'
UPKEEP = 'space: puts beside upkeep'
UPKEEP_RATE, UPKEEP_SECS, UPKEEP_MOST, TURN_MS_MOST = 1000, 5, 1.5, 5
QUIET_SECS = 12  # baseline measurement before each job
STOLEN_MOST = 2  # CPU steal time per second, in 10 ms ticks
JOB_SECS_MOST = 1800
SAVED = 'snapshot.db'
TURNS, BUSY_TURNS = 'cairn_loop_stalls_total', 'cairn_loop_busy_stalls_total'
JOBS = ('compaction', 'defragmentation', 'snapshot')
# Jobs that only Cairn has. Each begins at startup and ends with this log message.
OWN_JOBS = {'scrub': 'found the free pages of the database', 'backup': 'an image of the database is in the backup'}
Second = collections.namedtuple('Second', 'puts stolen turns busy_turns')


class Churn:
    def __init__(self, bench, who, server):
        self.bench, self.who, self.server = bench, who, server
        self.sizes, self.records, self.loads, self.is_over = [], [], [], False

    def sample(self, filled):
        """Samples the file size and the number of records needed: live keys plus uncompacted revisions.

        `filled` is the revision after the initial load.
        """
        while not self.is_over:
            self.sizes.append(metric(self.server, 'etcd_mvcc_db_total_size_in_bytes'))
            now, compacted = (metric(self.server, f'etcd_debugging_mvcc_{which}_revision') for which in ('current', 'compact'))
            self.records.append(KEYS + now - max(compacted, filled))
            time.sleep(0.3)

    def over_needed(self):
        """Returns the peak file size divided by the peak size needed. Every compaction cycle needs that peak again."""
        return max(self.sizes) / (max(self.records) * RECORD)

    def upkeep(self, revision):
        self.server.ctl('--command-timeout', '600s', 'compact', str(revision), ok=False)
        if self.who == 'etcd':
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
                work = threading.Thread(target=self.upkeep, args=(revision(self.server),))
                work.start()
        finally:
            self.is_over = True
            sampler.join()
            if work is not None:
                work.join()


class BackgroundJobs:
    """Runs background jobs on one server. About half of the keys in its store have a second version."""

    def __init__(self, bench, tools, server, away, is_cairn):
        self.bench, self.tools, self.server, self.away = bench, tools, server, pathlib.Path(away)
        self.keys = (bench.args.mib << 20) // (VALUE + 100)
        self.is_cairn, self.log_from, self.log_seen, self.turns_seen = is_cairn, 0, '', None
        self.give_priority()
        bench.fill(server, self.keys, 'up/', VALUE)
        self.load('--count', self.keys // 2, '--streams', 5)

    def load(self, *how, ok=True):
        self.bench.run_number += 1
        return self.bench.generate(self.server, 'put', '--keys', self.keys, '--prefix', 'up/', '--value', VALUE, '--connections', 20, *how,
                                   ok=ok)

    def ctl(self, *args):
        """Runs etcdctl. cairnctl would read a saved snapshot again, which is not work of the server."""
        self.server.ctl('--command-timeout', f'{JOB_SECS_MOST}s', *args, ctl='etcdctl', ok=False, timeout=2 * JOB_SECS_MOST)

    def do(self, job):
        if job == 'compaction':
            self.ctl('compact', str(self.tools.revision(self.server)), '--physical')
        elif job == 'defragmentation':
            self.ctl('defrag')
        elif job == 'snapshot':
            self.ctl('snapshot', 'save', str(self.away / SAVED))
        elif job in OWN_JOBS:
            until(OWN_JOBS[job], lambda: OWN_JOBS[job] in self.log_seen, JOB_SECS_MOST)

    def restart(self, job):
        self.log_from, self.log_seen = len(self.server.log()), ''
        if job == 'backup':
            self.server.args += ['--backup-to', f'file://{self.away}']
        self.bench.restart(self.server)
        self.give_priority()

    def give_priority(self):
        if self.bench.args.rt == 'always':
            self.tools.set_priority(self.server.process.pid, True)

    def beside(self, job):
        """Runs puts during a job ('' for none).

        Returns (the samples during the job, all samples including padding up to UPKEEP_SECS, the job's duration).
        """
        took = []

        def work():
            begin = time.monotonic()
            self.do(job)
            took.append(time.monotonic() - begin)
        thread, self.turns_seen = threading.Thread(target=work), self.turns()
        thread.start()
        seconds = []
        while len(seconds) < (UPKEEP_SECS if job else QUIET_SECS) or thread.is_alive():
            seconds.append(self.second(ok=not job))
        thread.join()
        (self.away / SAVED).unlink(missing_ok=True)  # only now, because deleting it also causes I/O
        return (seconds[:max(1, round(took[0]))] if job else seconds), seconds, took[0]

    def second(self, ok):
        turns, stolen = self.turns_seen, stolen_ticks()
        puts = self.load('--rate', UPKEEP_RATE, '--secs', 1, '--streams', 5, ok=ok)
        stolen = stolen_ticks() - stolen
        self.turns_seen = self.turns()
        self.log_seen = self.server.log()[self.log_from:]  # between loads, because it takes milliseconds of CPU
        return Second(puts, stolen, *(now - before for now, before in zip(self.turns_seen, turns)))

    def turns(self):
        page = self.server.get('/metrics', timeout=60)[1].splitlines() if self.is_cairn else []
        return [sum(float(line.split()[-1]) for line in page if line.startswith(name)) for name in (TURNS, BUSY_TURNS)]


def without_steal(seconds):
    return [s for s in seconds if s.stolen < STOLEN_MOST]


def p99_of(seconds):
    """Returns the median of the per-second p99 latencies. Ignores seconds with CPU steal, unless all have it."""
    return statistics.median(s.puts['p99_us'] for s in without_steal(seconds) or seconds)


def stolen_ticks():
    return int(pathlib.Path('/proc/stat').read_text().split(None, 9)[8])


def remote_directory(bench):
    """Returns a temporary directory for snapshots and backups: in memory if it fits, otherwise on the server's disk."""
    has_room = os.path.isdir(MEMORY) and shutil.disk_usage(MEMORY).free >= 2 * bench.args.mib << 20
    return tempfile.TemporaryDirectory(dir=MEMORY if has_room else bench.t.dir)


def run_background(bench, tools, binaries):
    with remote_directory(bench) as away:
        measure_background(bench, tools, binaries, away)


class BackgroundFigures:
    def __init__(self):
        jobs = (*JOBS, *OWN_JOBS)
        self.quiet = Figure('put p99 when it is quiet, us', 0, 0)
        self.p99 = {job: Figure(f'... beside a {job}, of quiet', -1, 2, UPKEEP_MOST) for job in jobs}
        self.longest = {job: Figure(f'longest wait beside a {job}, ms', -1, 0) for job in jobs}
        self.took = {job: Figure(f'{job}, s', 0, 1) for job in jobs}
        self.failed = Figure('puts that timed out', -1, 0, 0)
        self.seconds = {}

    def measure(self, who, upkeep):
        quiet, beside, everything = [], {}, []
        for job in (*JOBS, *OWN_JOBS) if who == 'cairn' else JOBS:
            quiet += upkeep.beside('')[0]  # measured again for each job, because disk speed varies
            if job in OWN_JOBS:
                upkeep.restart(job)
            beside[job], seconds, took = upkeep.beside(job)
            everything += seconds
            self.longest[job].add(who, max(s.puts['max_us'] for s in seconds) / 1000)
            self.took[job].add(who, took)
        self.quiet.add(who, p99_of(quiet))
        for job, seconds in beside.items():
            self.p99[job].add(who, p99_of(seconds) / p99_of(quiet))
        self.failed.add(who, sum(s.puts['errors'] for s in everything))
        self.seconds[who] = {'quiet': quiet, **beside}

    def turns(self, when, seconds):
        alone = without_steal(seconds)
        return (f'turns of the main loop above {TURN_MS_MOST} ms {when}: {sum(s.turns for s in seconds):.0f} in {len(seconds)} s, '
                f'in {sum(s.busy_turns for s in seconds):.0f} of them it computed for so long; '
                f'{sum(s.turns for s in alone):.0f} in the {len(alone)} s that were left alone')

    def lines(self):
        figures = (self.quiet, *self.p99.values(), *self.longest.values(), *self.took.values(), self.failed)
        ours = self.seconds['cairn']
        return [*(f.text() for f in figures),
                self.turns('beside upkeep', [s for job in (*JOBS, *OWN_JOBS) for s in ours[job]]),
                self.turns('when it is quiet', ours['quiet']),
                *(f'seconds of {who} in which the host of this machine took no cores away: ' +
                  ', '.join(f'{job} {len(without_steal(s))} of {len(s)}' for job, s in jobs.items()) for who, jobs in self.seconds.items())]


def measure_background(bench, tools, binaries, away):
    figures = BackgroundFigures()
    quota = max(8 << 30, 4 * bench.args.mib << 20)
    if bench.args.slow_disk:  # Go makes system calls directly, so LD_PRELOAD does not affect etcd
        binaries = {'cairn': binaries['cairn']}
    for who, binary in binaries.items():
        server = bench.t.server(binary=binary, name=f'upkeep-{who}', args=['--quota-backend-bytes', str(quota)])
        if bench.args.slow_disk:
            server.env = {'LD_PRELOAD': str(bench.t.build / 'test' / 'bench' / 'libcairn_slow_disk.so')}
        server.start()
        bench.is_rt = True  # real clients run on other machines
        figures.measure(who, BackgroundJobs(bench, tools, server, away, who == 'cairn'))
        server.stop()
    bench.tell(UPKEEP, f'{bench.args.mib} MiB, {UPKEEP_RATE} puts /s', figures.lines())


def names():
    return [CHURN, UPKEEP]


def run(bench, tools, binaries, chosen):
    if CHURN in chosen:
        run_churn(bench, tools, binaries)
    if UPKEEP in chosen:
        run_background(bench, tools, binaries)


def run_churn(bench, tools, binaries):
    file, last = Figure('file at its largest, of what it must hold', -1, 2, FILE_MOST), Figure('file in the end, of living keys', -1, 2)
    stall, p99 = Figure('longest wait for a put, ms', -1, 0, STALL_MS_MOST), Figure('put p99 us', -1, 0)
    rate = Figure('puts /s', 1, 0)
    bench.is_rt = False
    for who, binary in binaries.items():
        server = bench.t.server(binary=binary, name=f'space-{who}', args=['--log-level', 'warn', '--quota-backend-bytes', str(QUOTA)])
        server.start()
        bench.fill(server, KEYS, 'churn/', VALUE)
        churn = Churn(bench, who, server)
        churn.run(SECS_QUICK if bench.args.quick else SECS, tools.revision)
        file.add(who, churn.over_needed())
        last.add(who, metric(server, 'etcd_mvcc_db_total_size_in_bytes') / (KEYS * VALUE))
        stall.add(who, max(r['max_us'] for r in churn.loads) / 1000)
        p99.add(who, statistics.median(r['p99_us'] for r in churn.loads))
        rate.add(who, sum(r['ops'] for r in churn.loads) / sum(r['ops'] / r['rate'] for r in churn.loads))
        server.stop()
    lines = [f.text() for f in (file, last, stall, p99, rate)]
    bench.tell(CHURN, 'etcd with a cron job of defrag / Cairn without', lines)
