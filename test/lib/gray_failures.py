"""Gray failures: slow or partial faults of DNS, disks and links, for Cairn and etcd alike. Requires root.

A Lab is a cluster with host names and TLS in private network namespaces. A writer, a watcher and lease holders use it
through one follower. Each function in FAULTS applies one fault, and may return a remark on how the cluster recovered.
`make gray-failures` compares the results with etcd's, and test/e2e/members/gray_failure_test.py has the regression tests.
"""
import collections
import contextlib
import fcntl
import itertools
import json
import os
import queue
import signal
import struct
import subprocess
import threading
import time

import history
import name_server
import network
from cairn_test import HANG_S, until
from cluster import Cluster
from network import host, ip
from process_faults import throttle

LEASES, WRITE_INTERVAL_MS, WRITE_TIMEOUT_MS = 12, 200, 10000
TUNSETIFF, TAP_FLAGS = 0x400454ca, 0x1002
TABLES = itertools.count()
FAULTS = {}  # title: (function, arguments of Lab)

Result = collections.namedtuple('Result', 'writes failed gap_s elections expired watch remark finding')


def fault(title, **lab_options):
    def register(function):
        FAULTS[title] = function, lab_options
        return function
    return register


def nft(prefix, rules):
    subprocess.run([*prefix, 'nft', '-f', '-'], input=rules, text=True, check=True)


class Lab:
    """`binary` is the server and `ctl` the client of the watcher and the lease holders. The clients use `entry`, which is a
    follower if there is one. `other` is the remaining follower. `finding` lists what `doctor` may name first.
    """

    def __init__(self, t, stack, binary=None, ctl='cairnctl', size=3, args=(), ttl_s=4, has_two_urls=False, has_log_pipe=False,
                 finding=None):
        stack.enter_context(name_server.private_namespaces(f'nameserver {host("c", 254)}\nnameserver {host("c", 253)}\n'))
        names = {(f'm{i}.{side}.example', host(side, i)) for i in range(1, size + 1) for side in 'pc'}
        self.t, self.stack, self.ctl, self.ttl_s = t, stack, ctl, ttl_s
        self.expected, self.finding = finding if binary is None else None, ''
        self.cluster = c = Cluster(t, size, True, binary, args, names=','.join(f'DNS:{name}' for name, _ in names))
        self.network = stack.enter_context(network.Network(c))
        ip('addr', 'add', host('c', 253) + '/24', 'dev', self.network.bridges['c'])
        self.dns = name_server.NameServer([host('c', 254), host('c', 253)])
        for name, address in names:
            self.dns.add_host(name, address)
        for m in c.members:
            m.peer_host, m.client_host = f'{m.name}.p.example', f'{m.name}.c.example'
        urls = {m: [m.peer_url, *[f'https://{m.client_host}:{m.peer_port}'] * has_two_urls] for m in c.members}
        for m in c.members:
            m.initial = 'new', ','.join(f'{o.name}={url}' for o in c.members for url in urls[o])
            m.args += ['--listen-client-urls', f'https://0.0.0.0:{m.client_port}', '--listen-peer-urls',
                       f'https://0.0.0.0:{m.peer_port}', '--initial-advertise-peer-urls', ','.join(urls[m])]
        self.log_pipes = {m: self.log_pipe(m) for m in c.members if has_log_pipe}
        self.leader = c.start().leader()
        self.entry, self.other, *_ = [m for m in c.members if m is not self.leader] + [self.leader] * 2

    def log_pipe(self, m):
        """Makes the member log to a pipe that is large enough for its start. Returns the file descriptor."""
        os.mkfifo(path := self.t.dir / f'{m.name}.pipe')
        fd = os.open(path, os.O_RDWR | os.O_NONBLOCK)
        self.stack.callback(os.close, fd)
        fcntl.fcntl(fd, fcntl.F_SETPIPE_SZ, 1 << 20)
        m.args += ['--log-outputs', str(path)]
        return fd

    def run(self, *args, through=None, **kw):
        return self.cluster.ctl(*args, members=[through or self.entry], **kw)

    def spawn(self, *command, output=os.devnull):
        with open(output, 'wb') as out:
            self.t.processes.append(subprocess.Popen(command, stdout=out, stderr=subprocess.DEVNULL))
        return self.t.processes[-1]

    def client(self, *args, **kw):
        return self.spawn(self.t.bin(self.ctl), *self.cluster.flags([self.entry]), *args, **kw)

    def term(self):
        return self.cluster.json('endpoint', 'status', members=[self.entry])[0]['Status']['raftTerm']

    def measure(self, function, **options):
        """Runs a fault while the clients work. Returns a Result."""
        events = self.t.dir / 'events.txt'
        watcher = self.client('watch', '--prefix', 'w/', '--rev=1', output=events)
        for i in range(LEASES):
            lease = self.run('lease', 'grant', str(self.ttl_s))[0].split()[1]
            self.client('lease', 'keep-alive', lease)
            self.run('put', f'lease/{i}', 'v', '--lease', lease)
        writer = history.Clients(self.cluster, ['stream', 'w/', WRITE_INTERVAL_MS], WRITE_TIMEOUT_MS, [self.entry])
        time.sleep(1)
        term, begin = self.term(), time.monotonic()
        remark = function(self, **options)
        if not self.finding:
            self.diagnose()
        self.wait_for(self.entry)
        time.sleep(2)  # a lease that has expired is revoked
        end, ops = time.monotonic(), writer.stop()
        done = [o for o in ops if o.outcome == 'ok']
        until('all events', lambda: watcher.poll() is not None or {o.key for o in done} <= set(events.read_text().split()))
        return Result(len(ops), len(ops) - len(done), history.longest_silence(done, begin, end), self.term() - term,
                      LEASES - len(self.run('get', 'lease/', '--prefix', '--keys-only')[0].split()), 'complete' if watcher.poll() is None else 'ended',
                      remark or '', self.finding)

    def diagnose(self):
        """Records the first finding of `doctor`. A fault calls this while it lasts; the last call counts."""
        if self.expected:
            out = self.t.run([self.t.bin('cairnctl'), *self.cluster.flags([self.entry]), 'doctor', '-w', 'json'], ok=False)[0]
            # The lab's members and clients share a CA.
            self.finding = next((f['identifier'] for f in json.loads(out)['findings'] if f['identifier'] != 'clients_pass_as_peers'), 'none')

    def wait_for(self, m, secs=HANG_S):
        """Waits until the member serves a linearizable read. Returns a remark on how long that took."""
        begin, flags = time.monotonic(), self.cluster.flags([m])
        with contextlib.suppress(AssertionError):
            until('a read', lambda: self.t.run([self.t.bin('cairnctl'), *flags, 'get', 'k', '--command-timeout=3s'], ok=False)[2] == 0, secs)
            return f'back after {time.monotonic() - begin:.0f} s'
        return f'not back after {secs} s'

    def restart(self, m):
        m.kill()
        return self.wait_for(m.start())

    def fill(self, megabytes):
        for i in range(megabytes * 10):
            self.run('put', f'fill/{i}', input=os.urandom(50000).hex())

    @contextlib.contextmanager
    def firewall(self, members, *rules, definitions=''):
        """Applies nftables rules to the packets that these members receive."""
        table, chain = f'inet fault{next(TABLES)}', 'chain in { type filter hook input priority 0;\n' + '\n'.join(rules) + '\n}'
        for m in members:
            nft(m.prefix, f'table {table} {{\n{definitions}\n{chain}\n}}')
        yield
        self.diagnose()
        for m in members:
            nft(m.prefix, f'delete table {table}')

    @contextlib.contextmanager
    def slow_fsync(self, delays_s):
        """Delays each fsync of the members in {member: seconds}. Go programs cannot preload a library."""
        tracers = [self.spawn('strace', '-f', '-p', str(m.process.pid), '-e', 'trace=fsync,fdatasync', '-e',
                              f'inject=fsync,fdatasync:delay_enter={int(s * 1e6)}') for m, s in delays_s.items()]
        yield
        self.diagnose()
        for tracer in tracers:
            assert tracer.poll() is None, 'strace has failed'
            tracer.terminate()
            tracer.wait(HANG_S)

    def delay(self, m, seconds):
        """Delays the member's peer traffic in both directions. Not all kernels have netem, so threads relay it."""
        taps = [os.open('/dev/net/tun', os.O_RDWR) for _ in range(2)]
        ip('link', 'add', f'br{m.name}', 'up', 'type', 'bridge')
        for i, bridge in enumerate([f'br{m.name}', self.network.bridges['p']]):
            fcntl.ioctl(taps[i], TUNSETIFF, struct.pack('16sH', f'tap{i}{m.name}'.encode(), TAP_FLAGS))
            ip('link', 'set', f'tap{i}{m.name}', 'master', bridge, 'up')
        ip('link', 'set', self.network.wire(m, 'p'), 'master', f'br{m.name}')
        def receive(fd, packets):
            while packet := os.read(fd, 2048):
                packets.put((time.monotonic() + seconds, packet))
        def send(fd, packets):
            for due, packet in iter(packets.get, None):
                time.sleep(max(0, due - time.monotonic()))
                os.write(fd, packet)
        for source, target in (taps, taps[::-1]):
            packets = queue.SimpleQueue()
            for function, fd in ((receive, source), (send, target)):
                threading.Thread(target=function, args=(fd, packets), daemon=True).start()


def measure(t, function, lab_options, **options):
    with contextlib.ExitStack() as stack:
        return Lab(t, stack, **lab_options).measure(function, **options)


# ---- disks ----

@fault("Every member's fsync takes 2.2 to 2.5 s", finding='disk_slow disk_stalled')
def all_disks_slow(lab, secs=45):
    with lab.slow_fsync({lab.leader: 2.5, lab.entry: 2.35, lab.other: 2.2}):
        time.sleep(secs)


@fault("The leader's fsync takes 1.8 s", finding='disk_slow disk_stalled')
def leader_disk_slow(lab, secs=20):
    with lab.slow_fsync({lab.leader: 1.8}):
        time.sleep(secs)


@fault("The leader's fsync takes 10 s", finding='disk_stalled disk_slow')
def leader_disk_stalled(lab, secs=20):
    with lab.slow_fsync({lab.leader: 10}):
        time.sleep(secs)


@fault("The leader's fsync takes 40 s, and the others' 1.2 s", ttl_s=18, finding='disk_stalled')
def leader_disk_hung_others_slow(lab, secs=35):
    with lab.slow_fsync({lab.leader: 40, lab.entry: 1.2, lab.other: 1.2}):
        time.sleep(secs)


@fault("Every member's fsync takes 0.9 s; the leader is killed", ttl_s=18, finding='member_unreachable disk_stalled')
def election_on_slow_disks(lab, secs=20):
    with lab.slow_fsync({lab.entry: 0.9, lab.other: 0.9}):
        time.sleep(2)
        lab.leader.kill()
        time.sleep(secs)


@fault('Disks serve 20 reads per second; 20 MB are uncached and read; a member restarts', finding='disk_slow')
def slow_reads(lab):
    lab.fill(20)
    procs = throttle(lab.t, 'read', 20)
    lab.other.kill()
    lab.other.prefix = ['sh', '-c', f'echo $$ >{procs} && exec "$@"', 'sh', *lab.other.prefix]
    for m in lab.cluster.members:
        if m.is_running():
            procs.write_text(str(m.process.pid))
        with open(m.data_dir / 'member/snap/db') as db:
            os.posix_fadvise(db.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    reader = lab.client('get', 'fill/', '--prefix', '--command-timeout=60s')
    remark = lab.wait_for(lab.other.start())
    return remark + ('' if reader.wait() == 0 else '; the read failed')


@fault("Nothing reads the pipe of the leader's log", has_log_pipe=True, finding='log_blocked')
def log_blocked(lab, secs=10):
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(lab.log_pipes[lab.leader], b'\n' * 512)
    lab.other.kill()  # makes the leader log
    time.sleep(secs)
    lab.wait_for(lab.other.start())
    lab.diagnose()
    lab.leader.process.terminate()
    with contextlib.suppress(subprocess.TimeoutExpired):
        lab.leader.process.wait(HANG_S / 2)
    return 'ignores SIGTERM' if lab.leader.is_running() else 'stops on SIGTERM'


@fault('The only member is paused beyond a TTL', size=1, finding='process_paused')
def only_member_paused(lab):
    lab.leader.process.send_signal(signal.SIGSTOP)
    time.sleep(lab.ttl_s + 1)
    lab.leader.process.send_signal(signal.SIGCONT)


# ---- DNS ----

@fault('The first of two name servers is silent; a member restarts', finding='dns_slow')
def first_name_server_silent(lab):
    with lab.firewall([lab.leader, lab.entry, lab.other], f'ip saddr {host("c", 254)} udp sport 53 drop'):
        return lab.restart(lab.other)


@fault("Queries for a dead member's name get no reply; the leader restarts", finding='member_unreachable')
def dead_name_silent(lab, secs=10):
    lab.dns.silent.add(lab.other.peer_host)
    lab.other.kill()
    time.sleep(secs)
    return lab.restart(lab.leader)


@fault('No name server responds for 20 s; all peer connections are reset', finding='dns_slow')
def dns_down(lab, secs=20):
    with lab.firewall(lab.cluster.members, 'udp sport 53 drop'):
        with lab.firewall([lab.leader], 'iifname "ep" meta l4proto tcp reject with tcp reset'):
            time.sleep(0.5)
        time.sleep(secs)


@fault('Names have IPv6 and IPv4 addresses, and IPv6 is dropped; two members restart', finding='packet_loss')
def ipv6_dropped(lab):
    for side, number in (('p', 1), ('c', 2)):
        ip('addr', 'add', f'2001:db8:{number}::ff/64', 'dev', lab.network.bridges[side], 'nodad')
        for i, m in enumerate(lab.cluster.members, 1):
            ip('-n', lab.network.name(m), 'addr', 'add', f'2001:db8:{number}::{i}/64', 'dev', 'e' + side, 'nodad')
            lab.dns.add_host(f'{m.name}.{side}.example', f'2001:db8:{number}::{i}')
    with lab.firewall(lab.cluster.members, 'meta nfproto ipv6 meta l4proto tcp drop'):
        return lab.restart(lab.other) + ', ' + lab.restart(lab.leader)


# ---- links ----

@fault("The leader's machine vanishes", finding='member_unreachable')
def leader_vanishes(lab, secs=15):
    lab.network.cut(lab.leader)
    time.sleep(secs)


@fault('New connections to the leader are dropped', ttl_s=18, finding='member_unreachable')  # renewals are too rare to keep a connection
def new_connections_dropped(lab, secs=30):
    with lab.firewall([lab.leader], 'tcp flags == syn drop'):
        time.sleep(secs)


@fault('The first of two peer URLs drops packets', has_two_urls=True, finding='packet_loss')
def first_url_drops(lab, secs=30):
    ports = ', '.join(str(m.peer_port) for m in lab.cluster.members)
    side = 'c'  # the members sort their URLs
    with lab.firewall(lab.cluster.members, *(f'iifname "e{side}" tcp {end} {{ {ports} }} drop' for end in ('sport', 'dport'))):
        time.sleep(secs)
        return lab.wait_for(lab.entry, HANG_S // 2)


@fault('A follower needs a snapshot of 4 MB over 0.7 Mbit/s', args=['--snapshot-count=20', '--snapshot-catchup-entries=20'], finding='snapshot_slow')
def slow_snapshot(lab):
    lab.other.kill()
    lab.fill(4)
    time.sleep(10)  # etcd compacts its log
    subprocess.run(['tc', 'qdisc', 'add', 'dev', lab.network.wire(lab.other, 'p'), 'root', 'tbf', 'rate', '700kbit', 'burst', '8k',
                    'latency', '200ms'], check=True)
    threading.Timer(15, lab.diagnose).start()
    remark = lab.wait_for(lab.other.start(), 3 * HANG_S)
    return f'{remark}; transfers: {lab.leader.log().count("sending database snapshot")}'


@fault('10 % of the packets between members are lost', finding='packet_loss')
def packet_loss(lab, secs=30):
    with lab.firewall(lab.cluster.members, 'iifname "ep" numgen random mod 10 == 0 drop'):
        time.sleep(secs)


@fault('Members are 100 ms apart; the leader is killed', finding='network_slow')
def long_delay(lab, secs=10):
    for m in lab.cluster.members:
        lab.delay(m, 0.05)
    time.sleep(secs)
    remark = lab.restart(lab.leader)
    time.sleep(secs)
    return remark


@fault("A follower's path drops large packets for 20 s", finding='packet_loss')
def large_packets_dropped(lab, secs=20):
    with lab.firewall([lab.other], 'iifname "ep" meta length > 1000 drop'):
        lab.fill(1)
        time.sleep(secs)
    return lab.wait_for(lab.other)


KNOWN = 'set known { typeof ip saddr . tcp sport . tcp dport; flags dynamic, timeout; timeout 3s; }'
FORGETFUL = ['iifname != "ep" accept', 'tcp flags & syn == syn update @known { ip saddr . tcp sport . tcp dport } accept',
             'ip saddr . tcp sport . tcp dport @known update @known { ip saddr . tcp sport . tcp dport } accept', 'meta l4proto tcp drop']


@fault('A firewall forgets all connections once, and then those that are idle for 3 s', ttl_s=12, finding='packet_loss')
def firewall_forgets(lab, secs=40):
    with lab.firewall(lab.cluster.members, *FORGETFUL, definitions=KNOWN):
        time.sleep(secs)


@fault("The first leader's link is down for 3 s and up for 2 s, six times", finding='packet_loss')
def flapping_link(lab):
    for _ in range(6):
        lab.network.cut(lab.leader, 'p')
        time.sleep(3)
        lab.network.heal(lab.leader, 'p')
        time.sleep(2)
    return lab.wait_for(lab.leader)
