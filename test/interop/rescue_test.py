"""`cairnutl recover` on damaged directories of real etcd. With -s, the nightly test prints the table of docs/how-to/rescue.md."""
import collections
import gzip
import json
import random
import shutil
import struct

import pytest

import power_cut as cut
from bolt_file import PAGE, db, runs
from cluster import Cluster
from conditions import expect_condition
from grpc_client import Client, user
from lost_quorum import KEYS, files_of, lose, utl

DAMAGE = [*[cut.lost_writes] * 12, *[cut.lost_top_page, cut.zeroed_pages, cut.bad_wal_record, cut.undamaged] * 2,
          cut.both_meta_pages, cut.truncated, cut.missing]
TRAITS = ['', 'restored', 'purged', 'bumped', 'restored large', 'purged large multi', 'restored defragmented', 'restored repeated',
          'restored multi', 'restored auth', 'restored three', 'restored compacting', 'purged large compacting']


def recover(t, directory, *flags):
    """Returns the report, or the error text."""
    (t.dir / 'out.db').unlink(missing_ok=True)
    before = files_of(directory)
    out, err, rc = utl(t, 'recover', directory, 'out.db', '-w', 'json', *flags, ok=False)
    assert files_of(directory) == before and rc in (0, 1) and (t.dir / 'out.db').exists() == (rc == 0), err
    return json.loads(out) if rc == 0 else err


def restored_state(h, starts):
    t = h.t
    s = t.server(name='restored', binary=str(h.programs['etcd']), args=['--unsafe-no-fsync', *cut.FAST_ELECTION])
    shutil.rmtree(s.data_dir, ignore_errors=True)
    peer = f'http://127.0.0.1:{s.peer_port}'
    t.run([h.programs['etcdutl'], 'snapshot', 'restore', 'out.db', '--name=restored', f'--data-dir={s.data_dir}',
           f'--initial-cluster=restored={peer}', f'--initial-advertise-peer-urls={peer}'])
    if not starts:
        return cut.state_of_file((s.data_dir / 'member/snap/db').read_bytes())
    s.start()
    state = cut.state_of_server(user(s.client_port, 'root') if 'auth' in h.traits else Client(s.client_port))
    s.kill()
    return state


def outcome(h, directory, starts, *flags):
    report = recover(h.t, directory, *flags)
    if isinstance(report, str):
        assert 'rescue.md' in report or 'omit --base' in report, report
        return 'refused', report
    assert [r['name'] for r in report.pop('restore')] == [m.name for m in h.cluster.members]
    state = restored_state(h, starts)
    if state == h.state:
        return 'right', report
    if report['result'] == 'may-lack-writes' and state.revision <= h.state.revision:
        return 'warned', report
    different = [key for key in {*state.keys, *h.state.keys} if state.keys.get(key) != h.state.keys.get(key)]
    return 'wrong', (report, state.revision, h.state.revision, len(different), different[:3], state.leases ^ h.state.leases)


def try_history(t, version, traits, seed, damages):
    """Returns counts by (damage, with --base, outcome), and the violations."""
    h = cut.History(t.part(f'{version}-{seed}'), t.reference(version), seed, traits.split())
    counts, violations, rng = collections.Counter(), [], random.Random(seed)
    for i, damage in enumerate(damages):
        directory = h.write(h.t.dir / 'damaged', *damage(h, rng))
        for has_base in False, True:
            result, details = outcome(h, directory, i % 11 == 0, *['--base', h.base] * has_base)
            is_compacting = 'compacting' in traits and damage is cut.lost_writes
            counts[damage.__name__ + '_in_a_compaction' * is_compacting, has_base, result] += 1
            allowed = {'right'} if has_base or damage is cut.undamaged or not traits else {'right', 'refused'}
            if damage is cut.bad_wal_record:
                allowed = {'right', 'refused', 'warned'}
            if result not in allowed or (damage is cut.undamaged and details['damage']):
                violations.append((version, traits, damage.__name__, has_base, result, details))
                shutil.copytree(directory, h.t.dir / f'violation-{len(violations)}')
            elif result == 'refused':
                print(version, traits, damage.__name__, repr(details.partition('\nUse')[0]))
    return counts, violations


@pytest.mark.parametrize('version', ['3.5', '3.7'])
def test_generated_damage(t, version):
    counts, violations = collections.Counter(), []
    for seed, traits in enumerate(TRAITS):
        more, found = try_history(t, version, traits, f'{version}.{seed}', DAMAGE)
        counts += more
        violations += found
    for name in sorted({key[0] for key in counts}):
        print('|', name, *(f'| {counts[name, base, result]}' for base in (False, True) for result in ('right', 'refused', 'warned', 'wrong')), '|')
    assert not violations, '\n'.join(map(str, violations))
    assert counts['lost_writes', False, 'right'] >= 9 * counts['lost_writes', False, 'refused']


@pytest.mark.ci
@pytest.mark.parametrize('traits', ['', 'bumped multi'])
def test_each_kind_of_damage(t, traits):
    counts, violations = try_history(t, '3.7', traits, 1, list(dict.fromkeys(DAMAGE)))
    assert not violations and counts['both_meta_pages', False, 'right'] == 1, (counts, violations)


@pytest.mark.ci
def test_a_snapshot_of_another_cluster_with_the_same_ids(t):
    h = cut.History(t.part('own'), t.reference('3.7'), 1, ['restored'])
    other = cut.History(t.part('other'), h.programs, 2, ['restored'], like=h)
    for damage in cut.missing, cut.both_meta_pages:
        directory = h.write(t.dir / 'damaged', *damage(h, h.rng))
        for snapshot in other.base, h.t.dir / 'first.db':
            assert 'does not fit this member' in recover(t, directory, '--base', snapshot)
    (t.dir / 'base.gz').write_bytes(gzip.compress(h.base.read_bytes()))
    assert recover(t, directory, '--base', 'base.gz')['result'] == 'exact'
    (t.dir / 'plain.db').write_bytes(h.base.read_bytes()[:-32])
    assert 'has no checksum' in recover(t, directory, '--base', 'plain.db')
    text = utl(t, 'recover', directory, 'text.db')[0]
    assert 'rebuilt, no loss detected' in text and 'keys are older than the WAL' in text and 'all data' not in text, text


@pytest.mark.ci
def test_a_valid_tree_that_lacks_keys(t):
    """The top page is replaced by its last leaf, or loses its last child. etcd serves both files."""
    h = cut.History(t.part('own'), t.reference('3.7'), 1, ['restored'])
    top, pages = cut.top_page(h.images[-1]) * PAGE, [run for run in runs(h.images[-1]) if run.bucket == b'key']
    leaf = next(run for run in pages if not run.is_branch and run.pages == 1)
    shortened, only_leaf = bytearray(h.images[-1]), bytearray(h.images[-1])
    struct.pack_into('<H', shortened, leaf.parent * PAGE + 10, struct.unpack_from('<H', shortened, leaf.parent * PAGE + 10)[0] - 1)
    only_leaf[top + 8:top + PAGE] = only_leaf[leaf.page * PAGE + 8:(leaf.page + 1) * PAGE]
    for data in shortened, only_leaf:
        directory = h.write(t.dir / 'damaged', data)
        _, err, rc = t.run([t.bin('cairnctl'), 'get', '/', '--source', directory], ok=False)
        assert rc != 0 and 'cairnutl recover' in err, err
        assert outcome(h, directory, False)[0] == 'right'
    member = t.server(name='m1', data_dir=directory).start()
    expect_condition(member, 'revisions_missing')


def test_an_entry_that_force_new_cluster_has_discarded(t):
    survivor, revision = lose(Cluster(t, binary=str(t.reference('3.7')['etcd'])).start())
    survivor.args = ['--force-new-cluster']
    survivor.start().wait_ready()
    survivor.kill()
    db(survivor).unlink()
    report = recover(t, survivor.data_dir)
    assert (report['result'], report['revision'], report['keys']) == ('exact', revision, KEYS)


@pytest.mark.ci
def test_the_first_writes_after_a_restore(t):
    """A script repeats its puts, which is no damage. A changed value among them is."""
    s = t.server(binary=str(t.reference('3.7')['etcd']), args=cut.FAST_ELECTION).start()

    def provision(*more):
        client = Client(s.client_port)
        for key in *b'abcdefghijkl', *more:
            client.put(bytes([key]), b'on')
    provision(*b'xyz')
    s.ctl('snapshot', 'save', 'first.db')
    s.stop()
    shutil.rmtree(s.data_dir)
    utl(t, 'snapshot', 'restore', 'first.db', '--data-dir', s.data_dir)
    s.start().ctl('put', 'first', 'its value')
    provision()
    s.stop()
    report = recover(t, s.data_dir)
    assert (report['damage'], report['keys']) == ('', 16)
    db(s).write_bytes(db(s).read_bytes().replace(b'its value', b'odd value'))
    assert 'differs from the WAL' in recover(t, s.data_dir)


def test_pages_of_users(t):
    s = t.server(binary=str(t.reference('3.7')['etcd']), args=['--bcrypt-cost=4']).start()
    for i in range(20):
        Client(s.client_port).add_user(f'user-{i}', ('READ', b'k' * 60, b''))
    s.stop()
    assert recover(t, s.data_dir)['result'] == 'users-unverified'
    data = bytearray(db(s).read_bytes())
    users, roles = (next(run.page * PAGE for run in runs(data) if run.bucket == name) for name in (b'authUsers', b'authRoles'))
    data[users + 8:users + PAGE] = data[roles + 8:roles + PAGE]
    db(s).write_bytes(data)
    assert 'authUsers' in recover(t, s.data_dir)['damage']
