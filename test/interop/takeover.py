"""Opens the data directories of an old etcd cluster with etcd and with Cairn, and compares what they serve.

A sample is a directory with the data directory of each member and expected.json. That file has the history, the members
that the history must leave, and under "state" what each member served in the newest etcd patch release.
"""
import contextlib
import json
import time

from old_cluster import ALL_KEYS, ELECTION_MS, FixedCluster, GatewayMember, OldCluster, b64, line_of, request

CONVERGE_S = 15  # for a member's view to become the expected one
MINORITY_S = 3 * ELECTION_MS / 1000  # long enough for a member that believes it has a quorum to elect itself


class EtcdFault(Exception):
    """Real etcd failed, or served something other than the result of the history. Cairn was not involved."""


@contextlib.contextmanager
def blame_etcd(what):
    try:
        yield
    except AssertionError as e:
        raise EtcdFault(f'{what}: {e}') from e


def member_list(m):
    """Returns one member's view of the membership, as {peer URLs: attributes}."""
    return {','.join(x['peerURLs']): {'id': f'{x["id"]:x}', 'name': x.get('name', ''), 'client_urls': x.get('clientURLs', []),
                                      'is_learner': x.get('isLearner', False)} for x in m.peer_get('/members')}


def keys_of(m):
    response = m.call('kv/range', serializable=True, **ALL_KEYS)
    return {'cluster_id': response['header']['cluster_id'], 'revision': response['header']['revision'],
            'keys': {kv['key']: kv for kv in response.get('kvs', [])}}


def state_of(m):
    """Returns what one member serves. A learner rejects the requests for users, roles and leases."""
    hashed = m.peer_get('/members/hashkv', {'revision': 0})
    state = {**keys_of(m), 'members': member_list(m), 'is_learner': m.status().get('isLearner', False),
             'hash': hashed['hash'], 'compact_revision': hashed.get('compact_revision', 0)}
    if state['is_learner']:
        return state
    state['member_list'] = {f'{int(x.pop("ID")):x}': x for x in m.call('cluster/member/list')['members']}
    state['users'] = {u: m.call('auth/user/get', name=u).get('roles') for u in m.call('auth/user/list').get('users', [])}
    state['roles'] = {r: m.call('auth/role/get', role=r).get('perm') for r in m.call('auth/role/list').get('roles', [])}
    leases = [m.call('lease/timetolive', ID=x['ID'], keys=True) for x in m.call('lease/leases').get('leases', [])]
    state['leases'] = {x['ID']: {'ttl': x.get('grantedTTL'), 'keys': sorted(x.get('keys', []))} for x in leases}
    return state


def states(cluster):
    return {m.name: state_of(m) for m in cluster.members}


def differences(got, expected, path=''):
    """Returns one line for each value that differs between two nested dictionaries."""
    if isinstance(got, dict) and isinstance(expected, dict):
        return [line for key in sorted({*got, *expected}) for line in differences(got.get(key), expected.get(key), f'{path} {key}')]
    return [] if got == expected else [f'{path}: {got}, expected {expected}']


def expect(description, probe, expected):
    """Waits until probe() returns `expected`. Fails with the differences."""
    end = time.monotonic() + CONVERGE_S
    while (lines := differences(probe(), expected)) and time.monotonic() < end:
        time.sleep(0.1)
    assert not lines, '\n'.join([f'{description}:', *lines[:20]])


def without(state, *fields):
    return {key: value for key, value in state.items() if key not in fields}


class Copy(FixedCluster):
    """A cluster on a copy of a sample's directories. No member is started."""

    def __init__(self, t, sample):
        self.expected = json.loads((sample / 'expected.json').read_text())
        super().__init__(t, self.expected['name'])
        for peer_url, attributes in sorted(self.expected['members'].items()):
            m = GatewayMember(self, attributes['name'])
            m.peer_port, m.is_learner = int(peer_url.rpartition(':')[2]), attributes['is_learner']
            t.run(['cp', '-r', '--sparse=always', str(sample / m.data_dir.name), str(m.data_dir)])
            self.members.append(m)

    def start_etcd(self):
        """Starts the newest patch release of the directories' version, or of 3.5 for a 3.4 directory."""
        binary = self.t.reference(max(line_of(self.expected['release']), '3.5'))['etcd']
        for m in self.members:
            m.binary, m.args = str(binary), []
            m.start()
        self.settle()


def generate(t, name, history, ending):
    """Runs a history, ends it with 'kill' or 'stop', and returns the directory of the sample. Raises EtcdFault."""
    old = OldCluster(t.part('old'), name)
    old.lock_address()
    with blame_etcd('the old release did not complete the history'):
        ids = {}
        for step in history:
            old.run(*step)
            ids |= {m.name: f'{int(old.id_of(m)):x}' for m in old.running()}
        data = without(state_of(old.voter()), 'members', 'member_list', 'is_learner', 'hash')  # the hash depends on the release
        # End the log with a write, so that the database can be up to date and a new process has nothing to apply.
        # Reading users appends entries, and so does a leader that is stopped before its followers.
        old.voter().call('kv/put', key=b64('last'))
        old.settle()
        data |= keys_of(old.voter())
        leader = f'{int(old.voter().status().get("leader", 0)):x}'
        old.members.sort(key=lambda m: ids[m.name] == leader)
        old.shut_down(ending)
    members = {m.peer_url: {'id': ids[m.name], 'name': m.name, 'client_urls': [m.url], 'is_learner': m.is_learner}
               for m in old.members}
    expected = {'name': name, 'history': [' '.join(map(str, step)) for step in [*history, (ending,)]], 'release': old.release,
                'members': members, 'lagging': [m.name for m in old.members if m.is_lagging]}
    file = old.t.dir / 'expected.json'
    file.write_text(json.dumps(expected))

    newest = Copy(t.part('etcd'), old.t.dir)
    with blame_etcd('the newest patch release does not serve the result of the history'):
        newest.start_etcd()
        expect('member lists', lambda: {m.name: member_list(m) for m in newest.members}, {m.name: members for m in newest.members})
        expected['state'] = states(newest)
        for m in newest.voters():
            expect(m.name, lambda: {key: expected['state'][m.name][key] for key in data}, data)
        assert len({state['hash'] for state in expected['state'].values()}) == 1, 'the members have different hashes'
    newest.shut_down('kill')
    file.write_text(json.dumps(expected, indent=1, sort_keys=True) + '\n')
    return old.t.dir


def check_minority(cluster, members):
    """Starts members that have no quorum, checks them, and kills them."""
    for m in members:
        m.start()
    for m in members:
        m.peer_get('/members')
    first = members[0]
    end = time.monotonic() + MINORITY_S
    while time.monotonic() < end:
        status, _ = request(cluster.host, first.client_port, 'POST', '/v3/kv/put', {'key': b64('minority')}, MINORITY_S / 2)
        assert status != 200, f'the minority {[m.name for m in members]} acknowledged a write'
        time.sleep(0.05)
    # etcd 3.6 overwrites the v2 store from the database, so a name that 3.5 did not store is lost until its member starts.
    ignored = ('name', 'client_urls') if line_of(cluster.expected['release']) == '3.6' else ()

    def compared(entries):
        return {url: without(attributes, *ignored) for url, attributes in entries.items()}
    for m in members:
        expect(f'the member list of {m.name} without a quorum', lambda: compared(member_list(m)),
               compared(cluster.expected['members']))
    cluster.shut_down('kill')
    for m in members:
        names = [file.name for file in m.data_dir.glob(f'member/snap/{0:016x}-*.snap')]
        assert not names, f'{m.name} wrote a Raft snapshot with term 0: {names}'


def check_cairn(t, sample, snapshot_count):
    """Checks Cairn on a copy of a sample, writes to it, and stops it. Returns the Copy and its final state."""
    cluster = Copy(t.part('cairn'), sample)
    cluster.args.append(f'--snapshot-count={snapshot_count}')
    voters = sorted(cluster.voters(), key=lambda m: m.name not in cluster.expected['lagging'])
    learners = [m for m in cluster.members if m.is_learner]

    # Each voter starts once in a largest minority, so its next start is a restart before it ever had a quorum.
    if size := len(voters) // 2:
        for i in range(0, len(voters), size):
            check_minority(cluster, voters[i:i + size] + learners)

    # A smallest majority must be enough. A lagging member is part of it, and campaigns first.
    majority = voters[:size + 1]
    for m in majority:
        if cluster.expected['lagging'] and m is not majority[0]:
            m.args = [f'--election-timeout={4 * ELECTION_MS}', '--initial-election-tick-advance=false']
        m.start()
    cluster.settle(majority)
    for m in voters[size + 1:] + learners:
        m.start()
    cluster.settle()
    expect('Cairn differs from etcd', lambda: states(cluster), cluster.expected['state'])

    for m in voters:
        m.call('kv/put', key=b64(f'written through {m.name}'))
    cluster.settle()
    final = states(cluster)
    assert len({(state['revision'], state['hash']) for state in final.values()}) == 1, f'the members diverged: {final}'
    cluster.shut_down('stop')
    return cluster, final


def check_cairn_and_return(t, sample, snapshot_count):
    """Runs check_cairn(), and then etcd on the directories that Cairn leaves."""
    cluster, final = check_cairn(t, sample, snapshot_count)
    cluster.start_etcd()
    expect('after the return, etcd differs from Cairn', lambda: states(cluster), final)
    cluster.voter().call('kv/put', key=b64('returned'))
