"""Runs a server under a random workload, and makes damaged copies of its directory for `cairnutl recover`.

The damage is simulated: the database is read after each commit, and a copy gets only some of the pages that the last commits wrote.
"""
import collections
import random
import shutil
import struct

from api import AUTH, KV, LEASE, compare, fields, op_delete, op_put, op_range, txn
from bolt_file import BRANCH, PAGE, db, runs
from cluster import Cluster
from grpc_client import Client, user

COMMITS_MAX = 30
# Requests cause the commits, so that the file does not change while it is read.
ARGS = ['--unsafe-no-fsync', '--backend-batch-interval=1h', '--backend-batch-limit=8', '--snapshot-count=150']
FAST_ELECTION = ['--heartbeat-interval=10', '--election-timeout=50']

State = collections.namedtuple('State', 'revision keys leases users')


def items(data, at):
    """Yields (key, offset of the value, its length) for the tree whose top page is at this offset."""
    flags, count = struct.unpack_from('<HH', data, at + 8)
    for element in range(at + 16, at + 16 * (count + 1), 16):
        if flags == BRANCH:
            yield from items(data, struct.unpack_from('<Q', data, element + 8)[0] * PAGE)
        else:
            _, pos, key_len, value_len = struct.unpack_from('<IIII', data, element)
            yield data[element + pos:element + pos + key_len], element + pos + key_len, value_len


def state_of_file(data):
    buckets = {name: {key: data[start:start + n] for key, start, n in items(data, struct.unpack_from('<Q', data, at)[0] * PAGE or at + 16)}
               for name, at, _ in items(data, runs(data)[0].page * PAGE)}
    keys = {}
    for revision, value in buckets[b'key'].items():
        if value:
            keys[fields(value)[0][1]] = None if revision.endswith(b't') and len(revision) == 18 else value
    last = max([*buckets[b'key'], buckets[b'meta'].get(b'scheduledCompactRev', b'')])
    return State(int.from_bytes(last[:8], 'big'), {k: v for k, v in keys.items() if v}, {int.from_bytes(k, 'big') for k in buckets[b'lease']},
                 {name.decode() for name in buckets[b'authUsers']})


def state_of_server(client):
    found = client.call(KV + 'Range', key=b'\0', range_end=b'\0')
    return State(found.header.revision, {kv.key: kv.SerializeToString() for kv in found.kvs},
                 {lease.ID for lease in client.call(LEASE + 'LeaseLeases').leases}, set(client.call(AUTH + 'UserList').users))


class History:
    """One cluster's life until it is killed. `state` is what it had acknowledged, and `base` an older snapshot.

    Traits: `restored`, `bumped` and `purged` give it data from before its WAL; `compacting` ends it during a compaction. The others are
    `large`, `defragmented`, `repeated`, `multi` (Txns with several writes), `auth` and `three` (members).
    `like` is a History whose addresses, and therefore IDs, it gets.
    """

    def __init__(self, t, programs, seed, traits, like=None):
        self.t, self.programs, self.rng, self.traits = t, programs, random.Random(seed), traits
        self.keys, self.leases, self.revisions, self.revision = [], [], {}, 1
        is_three = 'three' in traits
        self.cluster = Cluster(t, size=3 if is_three else 1, binary=str(programs['etcd']), args=ARGS + ([] if is_three else FAST_ELECTION))
        for m, other in zip(self.cluster.members, like.cluster.members if like else []):
            m.peer_port = other.peer_port
        self.member = self.cluster.start().members[0]
        self.client = Client(self.member.client_port)
        self.fill()
        self.run(150)
        self.forget_wal()
        self.run(150)
        self.compact()
        self.base = self.snapshot('base.db')
        if 'defragmented' in traits:
            self.cluster.ctl('defrag')
        if 'auth' in traits:
            self.client.add_user('reader', ('READ', b'/', b'0'))
            self.client.enable_auth()
            self.client, self.denied = user(self.member.client_port, 'root'), user(self.member.client_port, 'reader')
        self.run(100)
        self.compact()
        self.run(120)
        self.finish()

    def value(self):
        if 'repeated' in self.traits and self.rng.random() < 0.7:
            return self.rng.choice([b'on', b'off']) * 100
        return self.rng.randbytes(self.rng.choice([30, 300, 600, 5000 if 'large' in self.traits else 600]))

    def new_key(self):
        self.keys.append(b'/%05d' % len(self.keys))
        return self.keys[-1]

    def fill(self):
        for _ in range(250 if 'large' in self.traits else 30):
            self.client.call(KV + 'Txn', txn(success=[op_put(self.new_key(), self.rng.randbytes(500)) for _ in range(10)]))

    def guarded(self, key, ops):
        """A stale revision makes some of these fail, as in Kubernetes."""
        result = self.client.call(KV + 'Txn', txn([compare(key, target='MOD', result='EQUAL', mod_revision=self.revisions.get(key, 0))],
                                                  ops, [op_range(key)]))
        self.revision = result.header.revision
        found = [kv.mod_revision for kv in result.responses[0].response_range.kvs]
        self.revisions[key] = self.revision if result.succeeded else sum(found)

    def step(self):
        rng, x = self.rng, self.rng.random()
        key = rng.choice(self.keys if rng.random() < 0.2 else self.keys[100:130])
        if x < 0.06:
            self.leases.append(self.client.grant(100_000))
        elif x < 0.09 and self.leases:
            self.client.call(LEASE + 'LeaseRevoke', ID=self.leases.pop(rng.randrange(len(self.leases))))
        elif x < 0.15:
            self.guarded(key, [op_delete(key)])
        elif x < 0.35:
            self.guarded(self.new_key(), [op_put(self.keys[-1], self.value(), lease=rng.choice([0, *self.leases[-2:]]))])
        elif x < 0.42:
            getattr(self, 'denied', self.client).outcome(KV + 'Put', key=key, value=self.value())
        else:
            more = [op_put(self.new_key(), self.value()) for _ in range(rng.randrange(4) if 'multi' in self.traits else 0)]
            self.guarded(key, [op_put(key, self.value()), *more])

    def run(self, steps):
        for _ in range(steps):
            self.step()

    def compact(self):
        self.client.call(KV + 'Compact', revision=self.revision - self.rng.choice([0, 20]), physical=True)

    def snapshot(self, name):
        self.cluster.ctl('snapshot', 'save', self.t.dir / name, members=[self.member])
        return self.t.dir / name

    def forget_wal(self):
        if 'purged' in self.traits:  # failing Txns fill the first segment, which finish() removes
            for _ in range(66):
                self.client.call(KV + 'Txn', txn(failure=[op_put(b'none', bytes(1_000_000))]))
        if not {'restored', 'bumped'} & set(self.traits):
            return
        first = self.snapshot('first.db')
        for m in self.cluster.members:
            m.kill()
            shutil.rmtree(m.data_dir)
            self.t.run([self.programs['etcdutl'], 'snapshot', 'restore', first, f'--name={m.name}', f'--data-dir={m.data_dir}',
                        f'--initial-cluster={self.cluster.initial_cluster()}', f'--initial-advertise-peer-urls={m.peer_url}',
                        *(['--bump-revision=1000000', '--mark-compacted'] if 'bumped' in self.traits else [])])
        self.cluster.start()
        self.client = Client(self.member.client_port)

    def finish(self):
        self.images = [db(self.member).read_bytes()]
        compacts_at = self.rng.randint(COMMITS_MAX - 12, COMMITS_MAX) if 'compacting' in self.traits else 0
        for _ in range(COMMITS_MAX * 100):
            if len(self.images) == compacts_at:
                compacts_at = self.compact()
            else:
                self.step()
            with open(db(self.member), 'rb') as f:
                if f.read(2 * PAGE) != self.images[-1][:2 * PAGE]:
                    self.images.append(db(self.member).read_bytes())
            if len(self.images) > COMMITS_MAX:
                break
        self.state = state_of_server(self.client)
        for m in self.cluster.members:
            m.kill()
        segments = sorted(self.member.data_dir.glob('member/wal/*.wal'))['purged' in self.traits:]
        self.wal = {p.name: p.read_bytes().rstrip(b'\0') + bytes(PAGE) for p in segments}

    def write(self, directory, database, wal=None):
        """Creates a data directory. `database` may be None."""
        shutil.rmtree(directory, ignore_errors=True)
        shutil.copytree(self.member.data_dir / 'member/snap', directory / 'member/snap', ignore=shutil.ignore_patterns('db'))
        (directory / 'member/wal').mkdir()
        for name, data in (wal or self.wal).items():
            (directory / 'member/wal' / name).write_bytes(data)
        if database is not None:
            (directory / 'member/snap/db').write_bytes(database)
        return directory


# Each kind of damage returns the arguments of History.write.

def lost_writes(h, rng):
    images, chance = h.images[-rng.randint(1, COMMITS_MAX) - 1:], rng.choice([0.1, 0.3, 0.5])
    data = bytearray(images[0].ljust(len(images[-1]), b'\0'))
    for old, new in zip(images, images[1:]):
        for at in range(0, len(new), PAGE):
            if new[at:at + PAGE] != old[at:at + PAGE] and rng.random() >= chance:
                data[at:at + PAGE] = new[at:at + PAGE]
    return data,


def with_pages(data, pages, source):
    data = bytearray(data)
    for page in pages:
        data[page * PAGE:(page + 1) * PAGE] = source[page * PAGE:(page + 1) * PAGE].ljust(PAGE, b'\0')
    return data,


def top_page(data):
    return next(run.page for run in runs(data) if run.bucket == b'key')


def lost_top_page(h, rng):
    return with_pages(h.images[-1], [top_page(h.images[-1])], rng.choice(h.images[:-1]))


def zeroed_pages(h, rng):
    return with_pages(h.images[-1], [run.page for run in rng.sample(runs(h.images[-1]), rng.randint(1, 2))], b'')


def both_meta_pages(h, rng):
    return with_pages(h.images[-1], [0, 1], rng.choice([b'', rng.randbytes(2 * PAGE)]))


def truncated(h, rng):
    return h.images[-1][:rng.randrange(max(run.page for run in runs(h.images[-1])) * PAGE)],


def missing(h, rng):
    return None,


def bad_wal_record(h, rng):
    name = max(h.wal)
    data = bytearray(h.wal[name])
    end = len(data) - PAGE
    at = rng.randrange(rng.choice([0, end - 10_000]), end)
    if rng.random() < 0.5:
        data[at] ^= 0x10
    else:
        data[at & ~511:(at & ~511) + 512] = bytes(512)
    return h.images[-rng.choice([1, 1, 5])], {**h.wal, name: data}


def undamaged(h, rng):
    """The database lags behind the WAL by some commits."""
    return rng.choice(h.images),
