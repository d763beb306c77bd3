"""Runs the command blocks of the backup and disaster recovery pages unchanged on simulated machines
(test/lib/machines.py). Pages share a cluster where they can, because setting one up takes most of the CPU time.
"""
import concurrent.futures
import datetime
import json
import re
import time

from cairn_test import ROOT, until
from installed import RESTORE, Installed
from operations import DOCS, HANG_S, MEMBERS, Run, both_setups, covers

CLONE = 'how-to/clone-cluster.md'
CONTINUOUS = 'how-to/continuous-backup.md'
CORRUPTION = 'how-to/repair-corruption.md'
DISASTER = 'how-to/disaster-recovery.md'
ENCRYPT = 'how-to/encrypt-backups.md'
LOST_CLUSTER = 'how-to/restore-lost-cluster.md'
POINT_IN_TIME = 'how-to/point-in-time-recovery.md'
QUORUM = 'how-to/recover-from-quorum-loss.md'
REPLACE = 'how-to/replace-member.md'
SNAPSHOT = 'how-to/snapshot-backup-and-restore.md'
UNDELETE = 'how-to/undelete.md'
VERIFY = 'how-to/verify-backups.md'

DATA_DIR = '/var/lib/cairn/default'
SETTINGS_KEY = '/registry/configmaps/prod/settings'
REVISION_BUMP = 1_000_000_000
TIME_FORMAT = '%Y-%m-%dT%H:%M:%SZ'


def start(t, setup, has_spare=False):
    """Starts the three-member cluster with authentication and some keys. With `has_spare`, m4 exists but has nothing
    installed.
    """
    r = Run(t, setup, names=(*MEMBERS, 'm4') if has_spare else MEMBERS)
    r.members = list(MEMBERS)
    r.start_all()
    r.enable_authentication()
    r.admin(f"""cairnctl put /registry/namespaces/prod '{{"metadata":{{}}}}'
                for i in $(seq 5); do cairnctl put /registry/pods/prod/$i $i; done
                cairnctl put {SETTINGS_KEY} good""")
    return r


def contents(r):
    return r.admin('cairnctl get /registry/ --prefix')[0]


def revision(r):
    return json.loads(r.admin('cairnctl get x -w json')[0])['header']['revision']


def with_target(block, target):
    """Returns the block, preceded by the assignment that the page asks the reader to make."""
    return block._replace(text=f'TARGET={target}\n{block.text}')


def lose(r, *names):
    """Kills the members and destroys their data."""
    for name in names:
        r.site[name].kill()
    for name in names:
        r.at(name, f'rm -rf {DATA_DIR}')


def assert_restored(r, expected, old_revision):
    """Asserts that all members hold `expected`, at a bumped revision, and that the old revisions are compacted."""
    r.wait_healthy()
    assert contents(r) == expected
    assert revision(r) > old_revision + REVISION_BUMP * 0.9, (old_revision, revision(r))
    _, err, rc = r.admin(f'cairnctl get /registry/ --prefix --rev {old_revision}', ok=False)
    assert rc != 0 and 'compacted' in err, err
    r.assert_equal()


def assert_old_data_kept(r, name):
    r.at(name, 'ls /var/lib/cairn/old-*/member/snap/db')


def restart_one_by_one(r, restart):
    for name in r.members:
        r.run(restart, on=[name])
        r.wait_healthy()


def succeeds(r, block):
    """Runs a block on the admin machine until it succeeds, for steps that depend on background work."""
    until(f'{block.page} block {block.number + 1} succeeds', lambda: r.admin(block.text, ok=False)[2] == 0, HANG_S)
    return r.run(block)


def enable_backup(r):
    create, settings, restart, verify = r.blocks(CONTINUOUS, 4)
    r.run(create)
    r.run(settings)
    restart_one_by_one(r, restart)
    assert f'revision {revision(r)}\n' in r.run(verify)


@both_setups
@covers(SNAPSHOT)
def test_snapshot_backup_and_restore(t, setup):
    r = start(t, setup)
    *certificate, save, status, move_aside, restore, start_members, verify = r.blocks(SNAPSHOT, 8)
    r.run_all(certificate)
    before = contents(r)
    r.assert_equal()
    r.run(save)
    assert 'TOTAL KEYS' in r.run(status)
    r.admin('cairnctl put /registry/after-the-backup 1')
    old_revision = revision(r)
    r.at('m1', 'cp /var/backups/snap-*.db /srv/snapshot.db')
    lose(r, 'm1', 'm2')  # m3 keeps running, so that its data is moved aside
    for name in r.members:
        r.at(name, 'install -D /srv/snapshot.db /var/backups/snapshot.db')
    # A different --initial-cluster on m1 splits the cluster into two healthy ones.
    r.run(move_aside)
    r.run(restore._replace(text=re.sub(r',m2=\S+', '', restore.text)))
    r.run(restore, on=['m2', 'm3'])
    r.run(start_members)
    out, _, rc = r.at('m1', verify.text, ok=False)
    assert rc == 2 and 'belongs to a different cluster' in out, out
    assert len(set(re.findall(r'^ClusterID .*', out, re.M))) == 2, out

    r.run(move_aside)
    r.run(restore, on=r.members)
    r.run(start_members)
    keys = r.run(verify._replace(text=f'{verify.text} || [ $? = 1 ]'))  # 1: warnings, such as a slow disk
    views = re.findall(r'^ClusterID .*', keys, re.M)
    assert len(views) == 3 and len(set(views)) == 1 and views[0].count('Name') == 3, keys
    assert keys.count('/registry/pods/prod/') == 5 and 'after-the-backup' not in keys, keys
    assert_restored(r, before, old_revision)
    assert_old_data_kept(r, 'm3')


@both_setups
@covers(REPLACE, CORRUPTION, (DISASTER, 'Save a member whose data files were removed'))
def test_one_member_fails(t, setup):
    r = start(t, setup)
    start_m3, replace, rejoin, promote, verify = r.blocks(REPLACE, 5)
    r.site['m3'].kill()
    # As in etcd, a request forwarded to a dead leader is lost, so the client retries.
    r.admin('until cairnctl put /registry/two-of-three 1; do sleep 1; done')
    r.run(start_m3)
    r.wait_healthy()
    r.assert_equal()

    doctor, restart, compare, clear = r.blocks(CORRUPTION, 4)
    r.at('m3', f'systemctl stop cairn; truncate -s 8192 {DATA_DIR}/member/snap/db')
    assert 'm3' in r.run(doctor._replace(text=f'{doctor.text} || [ $? = 1 ]'))  # 1: warnings
    r.run(restart)
    r.wait_healthy()
    r.assert_equal()
    r.run(compare)
    r.run(clear)
    r.wait_healthy()

    rescue, = r.blocks(DISASTER, 1, 'Save a member whose data files were removed')
    r.at('m3', f'rm -rf {DATA_DIR}')
    until('m3 stops serving', lambda: r.admin('cairnctl --endpoints=https://10.0.0.3:2379 endpoint health', ok=False)[2] != 0)
    r.run(rescue)
    assert json.loads(r.admin('cairnutl snapshot status rescued.db -w json')[0])['revision'] == revision(r)

    r.site['m3'].kill()
    r.at('m3', 'rm -rf /var/lib/cairn; install -d -m 0700 -o cairn -g cairn /var/lib/cairn')
    r.at('m3', '''install -d -o cairn /var/lib/cairn/wal  # a separate WAL disk has survived
                  echo old > /var/lib/cairn/wal/0000000000000000-0000000000000000.wal
                  echo 'ETCD_WAL_DIR="/var/lib/cairn/wal"' >> /etc/default/cairn''')
    r.admin('until cairnctl put /registry/two-of-three 2; do sleep 1; done')
    r.settle()
    r.run(replace)
    r.run(rejoin)
    r.run(promote)
    r.wait_healthy()
    assert r.run(verify).count('│ started │') == 3
    assert r.member_names() == list(MEMBERS)
    assert 'true' not in r.admin('cairnctl member list')[0], 'still a learner'
    r.assert_equal()


@both_setups
@covers(QUORUM, (DISASTER, 'Before you change anything'))
def test_quorum_loss(t, setup):
    r = start(t, setup)
    inspect, recover, move_aside, start_members, verify, restore_alone = r.blocks(QUORUM, 6)
    r.assert_equal()
    before, old_revision = contents(r), revision(r)
    lose(r, 'm2', 'm3')
    save, doctor = r.blocks(DISASTER, 2, 'Before you change anything')
    r.run(save)
    until('doctor reports a critical finding', lambda: r.admin(doctor.text, ok=False)[2] == 2)
    assert 'm2' in r.run(doctor._replace(text=f'{doctor.text} || [ $? = 2 ]'))

    assert 'last entry ' in r.run(inspect)
    commands = re.findall(r'^ *(cairnutl snapshot restore recovered\.db --name (\S+) .*)$', r.run(recover), re.M)
    assert [name for _, name in commands] == r.members, commands
    r.run(move_aside)
    for command, name in commands:
        r.at(name, f'DATA_DIR={DATA_DIR}; {command}')
    r.run(start_members)
    assert '/registry/pods/prod/1' in r.run(verify)
    assert_restored(r, before, old_revision)
    assert r.member_names() == list(MEMBERS)
    assert_old_data_kept(r, 'm1')

    # "Start with one machine", after a second loss.
    old_revision = revision(r)
    lose(r, 'm2', 'm3')
    r.members = ['m1']
    r.at('m1', 'rm recovered.db')
    for block in (inspect, recover, move_aside, restore_alone, start_members):
        r.run(block)
    assert_restored(r, before, old_revision)
    assert r.member_names() == ['m1']


@both_setups
def test_force_new_cluster(t, setup):
    """etcd's procedure for quorum loss is not recommended, but must keep working for existing runbooks."""
    r = start(t, setup)
    r.assert_equal()
    before = contents(r)
    lose(r, 'm2', 'm3')
    _, err, rc = r.admin('cairnctl put x 1 --command-timeout=3s', ok=False)
    assert rc != 0 and ('deadline exceeded' in err or 'timed out' in err), err
    assert r.admin('cairnctl get /registry/ --prefix --consistency=s')[0] == before
    r.at('m1', '''systemctl stop cairn
                  echo ETCD_FORCE_NEW_CLUSTER=true >> /etc/default/cairn
                  systemctl start cairn
                  sed -i /FORCE_NEW_CLUSTER/d /etc/default/cairn''')
    assert r.member_names() == ['m1']
    assert contents(r) == before
    r.at('m1', 'systemctl restart cairn')
    printed = r.admin('cairnctl member add m2 --learner --peer-urls=https://10.0.0.2:2380')[0]
    settings = '\n'.join(line for line in printed.splitlines() if line.startswith('ETCD_'))
    r.at('m2', f"cat >> /etc/default/cairn <<'EOF'\n{settings}\nEOF\nsystemctl start cairn")
    r.admin('cairnctl member promote m2')
    assert r.member_names() == ['m1', 'm2']
    assert contents(r) == before
    r.assert_equal()


def undelete(r):
    find, preview_prefix, apply_prefix, preview, apply, history, preview_key, apply_key = r.blocks(UNDELETE, 8)
    r.admin('for name in a b c; do cairnctl put /registry/secrets/prod/$name old; done')
    r.admin('cairnctl put /registry/secrets/prod/a new')
    before = contents(r)
    r.admin("""cairnctl put /registry/secrets/prod/a old; cairnctl del /registry/secrets/ --prefix
               cairnctl put /registry/secrets/prod/a new""")
    assert '"/registry/secrets/prod/c" and 2 more' in r.run(find)
    assert '! /registry/secrets/prod/a' in r.run(preview_prefix) and contents(r) != before
    r.run(apply_prefix)
    assert contents(r) == before

    before, good_revision = contents(r), revision(r)
    r.admin("""cairnctl put /registry/namespaces/prod '{"metadata":{"deletionTimestamp":"2026-12-19T22:44:03Z"}}'
               cairnctl del /registry/pods/prod/ --prefix; cairnctl del /registry/namespaces/prod""")
    damaged = contents(r)
    assert '/registry/pods/prod/5' in r.run(preview) and contents(r) == damaged
    r.run(apply)
    assert contents(r) == before

    r.admin(f'cairnctl put {SETTINGS_KEY} bad')
    assert f'revision {revision(r)},' in r.run(history)
    assert SETTINGS_KEY in r.run(with_target(preview_key, good_revision)) and contents(r) != before
    r.run(with_target(apply_key, good_revision))
    assert contents(r) == before


def inspect_recovery_point(r, target):
    serve, read = r.blocks(VERIFY, 2, 'Inspect a recovery point')
    # The shell records its PID and is then replaced by the server, so that the test can send it Ctrl-C.
    serve = with_target(serve._replace(text=f'echo $$ > serve.pid\nexec {serve.text}'), target)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        server = pool.submit(r.run, serve)
        try:
            until('the socket exists', lambda: server.done() or (r.site.shared / 'inspect/copy/socket').exists())
            assert server.done() or r.run(read) == f'{SETTINGS_KEY}\ngood\n'
        finally:
            r.admin('kill -INT $(cat serve.pid)', ok=False)
        assert 'inspect/copy/socket' in server.result()
    assert not (r.site.shared / 'inspect').exists()


@both_setups
@covers(CONTINUOUS, UNDELETE, VERIFY, POINT_IN_TIME)
def test_bad_writes(t, setup):
    r = start(t, setup)
    enable_backup(r)
    status, check = r.blocks(VERIFY, 2, 'Verify the backup')
    r.run(status)
    succeeds(r, check)
    undelete(r)

    choose, rehearse, move_aside, restore, start_members, verify, preview, roll_back = r.blocks(POINT_IN_TIME, 8)
    chosen = datetime.datetime.strptime(r.run(choose), f'TARGET={TIME_FORMAT}\n').replace(tzinfo=datetime.timezone.utc)
    assert 600 <= time.time() - chosen.timestamp() < 600 + HANG_S, chosen
    # The cluster is younger than ten minutes, so that target must be rejected before anything is stopped.
    assert r.admin(f'{choose.text}\n{rehearse.text}', ok=False)[2] != 0

    before, target = contents(r), r.quiet_time()
    bad_writes = f'cairnctl put {SETTINGS_KEY} bad; cairnctl del /registry/pods/ --prefix; cairnctl put /registry/new 1'
    r.admin(bad_writes + '; cairnctl backup wait')
    inspect_recovery_point(r, target)
    assert '/registry/new' in r.run(with_target(preview, target)) and contents(r) != before
    r.run(with_target(roll_back, target))
    assert contents(r) == before
    assert '/registry/' not in r.run(with_target(preview, target))

    r.admin(bad_writes)
    old_revision, later = revision(r), r.quiet_time()
    r.run(with_target(rehearse, target))
    r.run(move_aside)
    r.run(with_target(restore, target), on=r.members)
    r.run(start_members)
    assert '/registry/pods/prod/1' in r.run(verify)
    assert_restored(r, before, old_revision)
    assert_old_data_kept(r, 'm1')
    r.run(status)
    # The writes after the target remain in the backup.
    assert f'revision {old_revision} ' in r.run(with_target(rehearse, later))


def clone(r):
    create, configure, verify, finish = r.blocks(CLONE, 4)
    r.prepare('m4')
    r.run(create)
    r.run(configure)
    assert '/registry/pods/prod/1' in r.run(verify)
    r.run(finish)
    assert r.at('m4', 'grep ^CAIRN_RESTORE /etc/default/cairn')[0] == 'CAIRN_RESTORE=latest\n'
    r.at('m4', 'systemctl stop cairn')
    r.admin('cairnctl backup status')


@both_setups
@covers(CLONE, LOST_CLUSTER, ENCRYPT)
def test_everything_is_lost(t, setup):
    r = start(t, setup, has_spare=True)
    enable_backup(r)
    clone(r)

    move_aside, request, verify, restore, start_members = r.blocks(LOST_CLUSTER, 5)
    before, old_revision = contents(r), revision(r)
    lose(r, *r.members)
    r.run(move_aside)
    r.run(restore, on=r.members)
    r.run(start_members)
    assert_restored(r, before, old_revision)
    r.admin('cairnctl backup wait')

    *keys, restart, read, check = r.blocks(ENCRYPT, 7)
    r.run_all(keys)
    restart_one_by_one(r, restart)
    r.admin('cairnctl put /registry/secrets/prod/a encrypted')
    r.run(read)
    assert r.admin('cairnctl backup get plain.db', ok=False)[2] != 0
    succeeds(r, check)

    before, old_revision = contents(r), revision(r)
    lose(r, *r.members)
    for name in r.members:
        r.at(name, '''install -m 0400 -o cairn backup.key /run/cairn-backup.key
                      echo CAIRN_RESTORE_KEY_FILE=/run/cairn-backup.key >> /etc/default/cairn''')
    r.run(move_aside)
    r.run(request)
    assert '/registry/pods/prod/1' in r.run(verify)
    assert_restored(r, before, old_revision)


@covers(RESTORE)
def test_restore(t):
    r = Installed(t)
    r.start_all()
    snapshot, point, disk, latest, verify = r.blocks(RESTORE, 5)
    r.admin('cairnctl put /registry/one 1')
    before, target = contents(r), r.quiet_time()
    r.admin('cairnctl snapshot save snapshot.db; cairnctl put /registry/two 2; cairnctl backup wait')
    for block, lost in ((point._replace(text=point.text.replace('-10m', target)), ()), (snapshot, ()), (disk, MEMBERS[1:]), (latest, MEMBERS)):
        old_revision = revision(r)
        r.lose(*lost, restarts=True)
        assert ', 1 keys.' in r.restore(block, () if lost else MEMBERS[1:])
        r.run(verify)
        assert_restored(r, before, old_revision)


def test_every_backup_problem_is_documented(t):
    names = re.findall(r'^PROBLEM\(\w+, "(.*?)"', (ROOT / 'src/member/backup/uploader/problems.def').read_text(), re.M)
    page = (DOCS / CONTINUOUS).read_text()
    missing = [name for name in names if f'`{name}`' not in page]
    assert names and not missing, missing


def test_failure_modes_name_existing_tests(t):
    references = re.findall(r'`((?:test|sim)/\S+): (.+?)`', (DOCS / 'reference/backup-failures.md').read_text())
    missing = [(path, name) for path, name in references if name not in (ROOT / path).read_text()]
    assert references and not missing, missing
