"""Judges a real etcd while a standby copies it over a slow link and through grpc-proxy. `pytest -s` prints the figures."""
import itertools
import random
import signal
import subprocess
import time

import pytest

from cairn_test import HANG_S, free_port, until
from conditions import expect_condition
from proxy import Proxy
from standby import AUTOMATIC, Load, Relay, Source, Standby, restore_source, short_leases_remain, value_of

VERSIONS = ['3.5', pytest.param('3.7', marks=pytest.mark.nightly)]
MB = 1_000_000


def etcd(t, version, *args, **options):
    return Source(t, binary=str(t.reference(version)['etcd']), args=args, **options).create()


def behind_proxy(source, *args):
    """Returns a standby that reaches the source through a relay and etcd's grpc-proxy, and the relay."""
    proxy = Proxy(source.t, 'grpc-proxy', ','.join(f'127.0.0.1:{m.plain_port}' for m in source.members), binary=source.members[0].binary)
    link = Relay(source.t, proxy.port)
    return Standby(source, has_backup=True, args=[f'--standby-of=http://127.0.0.1:{link.port}', *args]), link


class CompactingLoad(Load):
    """Also keeps `history_s` seconds of history, and adds a role every five seconds."""

    def __init__(self, source, history_s):
        super().__init__(source, seed=1)
        self.history_s, self.revisions, self.roles = history_s, [], itertools.count()

    def change(self, caller):
        super().change(caller)
        time.sleep(0.02)
        if not self.revisions or time.monotonic() > self.revisions[-1][0] + 5:
            self.revisions.append((time.monotonic(), self.source.revision()))
            self.source.ctl('role', 'add', f'role-{next(self.roles)}')
        if time.monotonic() > self.revisions[0][0] + self.history_s:
            self.source.ctl('compaction', str(self.revisions.pop(0)[1]))


def faults(t, version, history_s, secs, interval_s):
    source = etcd(t, version, '--quota-backend-bytes=400000000', size=3)
    source.caller().fill(b'/seeded/', 400 * history_s, b'v' * 3000)  # the download outlasts the history
    s, link = behind_proxy(source, '--quota-backend-bytes=400000000', f'--standby-snapshot-interval={interval_s}s')
    link.rate, r, start, injected = MB, random.Random(version), time.monotonic(), []
    with CompactingLoad(source, history_s) as load:
        s.start(wait=False).until('the standby follows', lambda: s.status().get('problem') == '', 5 * HANG_S)
        seed_s = time.monotonic() - start
        assert seed_s > history_s + 5 and source.snapshots() == 1, [line for line in s.log().splitlines() if '"standby/' in line]
        while time.monotonic() < start + seed_s + secs:
            injected.append(fault := r.choice(['kill', 'cut', 'pause']))
            link.is_cut = fault == 'cut'
            s.process.send_signal({'kill': signal.SIGKILL, 'pause': signal.SIGSTOP}.get(fault, 0))
            time.sleep(r.uniform(1, history_s / 2) if len(injected) != 3 else history_s + 10)
            link.is_cut = False
            s.start() if fault == 'kill' else s.process.send_signal(signal.SIGCONT)
            time.sleep(r.uniform(1, history_s))
        assert load.thread.is_alive()
    snapshots, allowed = source.snapshots(), 1 + int((time.monotonic() - start) / interval_s)
    assert snapshots <= allowed and load.failures == [] and source.ctl('alarm', 'list')[0] == ''

    link.rate = None
    until('the short leases have expired', lambda: not short_leases_remain(source))
    until('a verification', lambda: s.ctl('standby', 'reseed' if 'reseed' in s.status().get('problem', '') else 'verify', ok=False) and
          s.status().get('ok'), 3 * HANG_S)
    print(f'\netcd {version}: seed {seed_s:.0f} s, history {history_s} s, {len(injected)} faults, {next(load.roles)} role changes, {load.count} writes, '
          f'0 failed, no alarm, {snapshots} of {allowed} allowed snapshots; revision, hash, compact revision: {s.assert_equal()}')


@pytest.mark.nightly
def test_faults(t):
    faults(t, '3.7', history_s=15, secs=1, interval_s=3600)


@pytest.mark.parametrize('version', ['3.5', '3.7'])
def test_faults_long(t, version):
    faults(t, version, history_s=30, secs=200, interval_s=100)


def slow_reseed(t, version):
    """Returns the source and the running command. etcd 3.5 does not report its quota."""
    quota = f'--quota-backend-bytes={100 * MB}'
    source = etcd(t, version, quota, has_auth=False)
    source.caller().fill(b'/seeded/', 10_000, b'v' * 3000)
    s = Standby(source, args=[quota] * (version == '3.5')).start()
    source.members[0].relay.rate = MB / 5
    t.processes.append(command := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'standby', 'reseed'], stderr=subprocess.PIPE, text=True))
    until('the download runs', lambda: source.snapshots() == 2)
    return source, command


@pytest.mark.parametrize('version', VERSIONS)
def test_download_ends_before_the_quota(t, version):
    source, command = slow_reseed(t, version)
    caller = source.caller()
    for _ in range(100):  # the source raises NOSPACE if it cannot reuse these pages
        revision = caller.put(b'large', b'v' * MB).header.revision
        source.ctl('compaction', str(revision), '--physical')
        time.sleep(0.1)
    assert 'grows during a snapshot' in command.communicate(timeout=HANG_S)[1] and source.snapshots() == 2


def reseed_behind_load_balancer(t):
    """Returns the source and the running command. Only the snapshot's connection leads to the second member."""
    source = etcd(t, '3.7', f'--quota-backend-bytes={100 * MB}', size=2, has_auth=False)
    source.caller().fill(b'/seeded/', 18_000, b'v' * 3000)
    link = source.members[0].relay
    s = Standby(source, args=[f'--standby-of=https://127.0.0.1:{link.port}']).start()
    s.catch_up()
    link.target, link.rate = source.members[1].client_port, MB
    t.processes.append(command := subprocess.Popen([t.bin('cairnctl'), f'--endpoints={s.endpoint}', 'standby', 'reseed'], stderr=subprocess.PIPE, text=True))
    until('the download runs', lambda: source.snapshots() == 2)
    return source, command


def test_quota_of_the_sender_behind_a_load_balancer(t):
    source, command = reseed_behind_load_balancer(t)
    caller = source.caller()
    for _ in range(60):
        source.ctl('compaction', str(caller.put(b'large', b'v' * (MB // 4)).header.revision), '--physical')
        time.sleep(0.2)
    assert 'grows during a snapshot' in command.communicate(timeout=HANG_S)[1] and source.ctl('alarm', 'list')[0] == ''


def test_defragmentation_of_the_sender_behind_a_load_balancer(t):
    source, command = reseed_behind_load_balancer(t)
    t.run([t.bin('cairnctl'), f'--endpoints=127.0.0.1:{source.members[1].plain_port}', 'defrag', '--command-timeout=120s'])
    assert 'canceled to protect the source' in command.communicate(timeout=HANG_S)[1]


def test_unknown_sender_needs_a_command(t):
    source = etcd(t, '3.7', size=2, has_auth=False)
    s, _ = behind_proxy(source, AUTOMATIC)
    s.start().catch_up()
    source.ctl('role', 'add', 'new')
    until('the standby decides', lambda: 'a proxy hides' in s.status()['users_problem'] or source.snapshots() > 1)
    assert source.snapshots() == 1 and '`cairnctl standby reseed`' in s.status()['users_problem']
    s.ctl('standby', 'reseed')
    assert 'new' in s.ctl('role', 'list')[0] and 'may reach its quota' in s.log()


@pytest.mark.parametrize('version', ['3.5', '3.7'])
def test_download_yields_to_a_defragmentation(t, version):
    source, command = slow_reseed(t, version)
    source.ctl('defrag', '--command-timeout=60s')
    assert 'canceled to protect the source' in command.communicate(timeout=HANG_S)[1]


@pytest.mark.parametrize('is_noticed', [False, True], ids=['instant', 'outage'])
@pytest.mark.parametrize('version', VERSIONS)
def test_restored_source_behind_the_proxy(t, version, is_noticed):
    """The source returns with the same ID and more revisions, and its new keys fit the standby's data."""
    source = etcd(t, version, has_auth=False)
    source.ctl('snapshot', 'save', 'old.db')
    m, = source.members
    s, _ = behind_proxy(source)
    s.start().catch_up()
    source.ctl('put', 'undone', '1')
    s.catch_up()
    s.ctl('backup', 'wait')
    if is_noticed:
        m.kill()
        expect_condition(s, 'standby_not_following')
    else:
        s.process.send_signal(signal.SIGSTOP)
    proxied, m.plain_port = m.plain_port, free_port()
    m.args = [f'--listen-client-urls={m.url},http://127.0.0.1:{m.plain_port}']
    restore_source(source)
    for i in range(5):
        source.ctl('put', f'new-{i}', '1')
    Relay(t, m.plain_port, proxied)
    s.process.send_signal(signal.SIGCONT)
    assert 'the source was restored' in str(expect_condition(s, 'standby_stopped'))
    if is_noticed or not s.status()['difference']:
        assert value_of(s, 'new-4') == '' and value_of(s.restore('latest').start(), 'undone') == '1'
    else:
        until('the backup is distrusted', lambda: 'wrong data' in ''.join(s.ctl('backup', 'check', ok=False)[:2]))


def test_restored_source_with_an_old_token_and_other_users(t):
    source = etcd(t, '3.7')
    source.ctl('snapshot', 'save', 'old.db')
    source.ctl('role', 'add', 'undone')
    source.caller().fill(b'/undone/', 200, batch=1)
    s = Standby(source).start()
    s.catch_up()
    restore_source(source)
    expect_condition(s, 'standby_stopped')
    s.ctl('snapshot', 'save', 'rescued.db')
    s.ctl('standby', 'reseed')
    s.assert_equal()


def test_failed_seed_is_not_repeated_at_once(t):
    source = etcd(t, '3.7', has_auth=False)
    source.caller().fill(b'/seeded/', 10_000, b'v' * 3000)
    source.members[0].relay.rate = MB
    s = Standby(source).start(wait=False)
    s.wait_for_log("downloading the source's snapshot")
    source.cut()
    assert s.process.wait(HANG_S) == 1
    source.cut(False)
    source.members[0].relay.rate = None
    s.start(wait=False).wait_for_log('the last seed failed')
    time.sleep(3)
    assert source.snapshots() == 1
    (s.data_dir / 'restore.seed-failed').unlink()
    s.wait_ready().assert_equal()
