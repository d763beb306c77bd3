"""Runs the command blocks of the pages on backups, recovery and membership unchanged on simulated machines
(test/lib/machines.py). Pages share a cluster where they can, because each must leave it fit for the next.
"""
import concurrent.futures
import json
import re

import pytest

from cairn_test import ROOT, until
from conditions import SLOW_MACHINE
from installed import Background, Installed
from operations import BUILT_IN, DATA, DOCS, ETCD_COMMANDS, HANG_S, MEMBERS, OWN, Run, covers, titled

ADD, ADDRESS, CLONE, CONTINUOUS, CORRUPTION, DISASTER, ENCRYPT, REMOVE, REPLACE, RETURN, UNDELETE, VERIFY = (f'how-to/{page}.md' for page in (
    'add-member', 'change-peer-address', 'clone-cluster', 'continuous-backup', 'repair-corruption', 'disaster-recovery', 'encrypt-backups',
    'remove-member', 'replace-member', 'return-to-etcd', 'undelete', 'verify-backups'))
SETTINGS_KEY = '/registry/configmaps/prod/settings'
BAD_WRITES = f'cairnctl put {SETTINGS_KEY} bad; cairnctl del /registry/pods/ --prefix; cairnctl put /registry/new 1; cairnctl backup wait'
REVISION_BUMP = 1_000_000_000
SPEED_FINDINGS = SLOW_MACHINE | {'frequent_leader_changes'}


def authentication(r):
    r.enable_authentication()
    r.admin(f"""cairnctl put /registry/namespaces/prod '{{"metadata":{{}}}}'
                for i in $(seq 5); do cairnctl put /registry/pods/prod/$i $i; done
                cairnctl put {SETTINGS_KEY} good""")


def contents(r):
    return r.admin('cairnctl get /registry/ --prefix')[0]


def with_target(block, target):
    """Returns the block, preceded by the assignment that the page asks the reader to make."""
    return block._replace(text=f'TARGET={target}\n{block.text}')


def assert_restored(r, expected, old_revision):
    """Asserts that all members hold `expected`, at a bumped revision, and that the old revisions are compacted."""
    r.wait_healthy()
    assert contents(r) == expected
    assert r.revision() > old_revision + REVISION_BUMP * 0.9, (old_revision, r.revision())
    _, err, rc = r.admin(f'cairnctl get /registry/ --prefix --rev {old_revision}', ok=False)
    assert rc != 0 and 'compacted' in err, err
    r.assert_equal()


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
    assert f'revision {r.revision()}\n' in r.run(verify)


# ---- the cluster of `cairnctl install` ----

def diagnosis(r):
    """root on a member needs no options."""
    assert json.loads(r.at('m2', 'cairnctl doctor -w json', ok=False)[0])['members'] == 3
    assert r.at('m2', f'cairnctl get {SETTINGS_KEY} --print-value-only')[0] == 'good\n'
    assert r.at('m2', 'CAIRNCTL_CONFIG=none cairnctl get a', ok=False)[2] != 0
    console = Background(r, 'm2', 'cairnctl console')
    report = json.loads(r.at('m2', f'curl -fsS {console.expect("http://.*console")[0]}/report')[0])
    assert len(report['statuses']) == report['doctor']['members'] == 3
    console.kill()


def undelete(r):
    (save, read, preview, apply, versions, cancel, definition, find, preview_prefix, apply_prefix, changes, sizes, history, preview_key,
     apply_key) = r.blocks(UNDELETE, 15)
    r.admin('''cairnctl put /registry/namespaces/kube-system '{"metadata":{"uid":"k"}}' ''')
    crd = '/registry/apiextensions.k8s.io/customresourcedefinitions/widgets.example.com'
    r.admin(f'cairnctl put {crd} v; cairnctl del {crd}')
    assert '1 applied' in r.run(definition)
    before, good_revision = contents(r), r.revision()
    r.admin('''cairnctl put /registry/namespaces/prod '{"metadata":{"deletionTimestamp":"2026-12-19T22:44:03Z"}}'
               cairnctl del /registry/pods/prod/ --prefix''')
    assert 'terminating' in r.run(versions)
    r.run(with_target(cancel, good_revision))
    assert contents(r) == before

    r.admin('for name in a b c; do cairnctl put /registry/secrets/prod/$name old; done')
    r.admin('cairnctl put /registry/secrets/prod/a new')
    before = contents(r)
    r.admin("""cairnctl put /registry/secrets/prod/a old; cairnctl del /registry/secrets/ --prefix
               cairnctl put /registry/secrets/prod/a new""")
    assert '"/registry/secrets/prod/c" and 2 more' in r.run(find)
    assert '! /registry/secrets/prod/a' in r.run(preview_prefix) and contents(r) != before
    r.run(apply_prefix)
    assert contents(r) == before

    before, good_revision = contents(r), r.revision()
    r.admin("""cairnctl put /registry/namespaces/prod '{"metadata":{"deletionTimestamp":"2026-12-19T22:44:03Z"}}'
               cairnctl del /registry/pods/prod/ --prefix; cairnctl del /registry/namespaces/prod""")
    assert ' to add, 0 to revert' in r.run(save) and 'LARGEST' in r.run(read)
    damaged = contents(r)
    assert ' to add, 0 to revert' in r.run(preview) and contents(r) == damaged
    r.run(apply)
    assert contents(r) == before

    r.admin(f'cairnctl put {SETTINGS_KEY} bad')
    assert f'revision {r.revision()},' in r.run(history)
    assert '\n+ bad\n' in r.run(changes) and 'LARGEST NAMESPACES' in r.run(sizes)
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
        assert '/copy/socket' in server.result()
    assert not (r.site.shared / 'inspect').exists()


def verify_and_inspect(r):
    status, check = r.blocks(VERIFY, 2, 'Verify the backup')
    r.run(status)
    succeeds(r, check)
    before, target = contents(r), r.quiet_time()
    r.admin(BAD_WRITES)
    inspect_recovery_point(r, target)
    r.admin(f'cairnctl undelete --match "*" --to {target} --overwrite --apply; cairnctl del /registry/new')
    assert contents(r) == before


def corruption(r):
    doctor, restart, compare, clear = r.blocks(CORRUPTION, 4)
    r.at('m3', f'systemctl stop cairn; truncate -s 8192 {DATA}/member/snap/db')
    # Status 1 means warnings. If m3 was the uploader, the backup is critical until another member takes over.
    assert 'm3' in succeeds(r, doctor._replace(text=f'{doctor.text} || [ $? = 1 ]'))
    r.run(restart)
    r.wait_healthy()
    r.assert_equal()
    r.run(compare)
    r.run(clear)
    r.wait_healthy()


def replacement(r):
    rescue, = r.blocks(DISASTER, 1, 'Save a member whose data files were removed')
    r.at('m3', f'rm -rf {DATA}')
    until('m3 stops serving', lambda: r.admin('cairnctl --endpoints=https://10.0.0.3:2379 endpoint health', ok=False)[2] != 0)
    r.run(rescue)
    assert json.loads(r.admin('cairnutl snapshot status rescued.db -w json')[0])['revision'] == r.revision()
    replace, verify = r.blocks(REPLACE, 2)
    before = succeeds(r, verify)
    r.run(replace)
    assert (now := r.run(verify)) != before and 'true' not in now and now.count(' started') == 3, now


def growing(r):
    copy, install, settings, restart, verify = r.blocks(ADD, 5)
    r.run(copy)
    r.run_at_home(install, 'm4', 'm5')
    r.run(settings)
    restart_one_by_one(r, restart)
    assert (members := r.run(verify)).count(' started') == 5 and 'true' not in members, members


def shrinking(r):
    remove, disable, settings, restart, verify = r.blocks(REMOVE, 5)
    r.run(remove)
    until('the removed member has exited', lambda: r.at('m4', 'systemctl show -P MainPID cairn')[0] == '0\n')
    r.run_at_home(disable, 'm4', 'm5')
    r.run(settings)
    restart_one_by_one(r, restart)
    r.run(verify)
    assert r.member_names() == r.members


def new_address(r):
    *steps, verify = r.blocks(ADDRESS, 5)
    r.at('m3', 'ip addr add 10.0.0.33/24 dev eth0')  # the kernel keeps choosing the first address for its connections
    r.run_all(steps)
    r.wait_healthy()
    restart_one_by_one(r, steps[2])
    assert 'https://10.0.0.33:2380' in succeeds(r, verify)


def restore(r, number, expected, lost=(), edit=lambda text: text):
    block, old_revision = r.blocks(DISASTER, 4, 'Restore the cluster')[number], r.revision()
    r.lose(*lost, restarts=True)
    assert f', {expected.count("/registry/")} keys.' in r.restore(block._replace(text=edit(block.text)), () if lost else MEMBERS[1:])
    assert '/registry/pods/prod/1' in r.run(r.blocks(DISASTER, 1, 'Verify')[0])
    assert_restored(r, expected, old_revision)


def point_in_time(r):
    before, target = contents(r), r.quiet_time()
    r.admin('cairnctl put /registry/in-the-snapshot 1')
    r.assert_equal()
    r.saved = contents(r)
    save, = r.blocks(DISASTER, 1, 'Before you change anything')
    r.run(save._replace(text=f'{save.text} || [ $? = 1 ]'))  # 1: warnings, such as a slow disk
    r.admin(BAD_WRITES)
    restore(r, 1, before, edit=lambda text: text.replace('-10m', target))


def regret(r):
    restore(r, 0, r.saved)


def quorum_loss(r):
    restore(r, 2, contents(r), MEMBERS[1:])


def clone(r):
    copy, install, restore_file, verify = r.blocks(CLONE, 4)
    r.run(copy)
    r.run_at_home(install, 'm4')
    r.run_at_home(restore_file, 'm4')
    assert '/registry/pods/prod/1' in r.run(verify)


def encryption(r):
    *keys, restart, read, check = r.blocks(ENCRYPT, 7)
    r.run_all(keys)
    restart_one_by_one(r, restart)
    r.admin('cairnctl put /registry/secrets/prod/a encrypted')
    r.run(read)
    assert r.admin('cairnctl backup get plain.db', ok=False)[2] != 0
    succeeds(r, check)
    assert '--backup-key' in r.at('m1', 'cairnctl restore --yes --to latest', ok=False)[1]


def total_loss(r):
    restore(r, 3, contents(r), MEMBERS, lambda text: f'{text} --backup-key=backup.key')


def return_to_etcd(r):
    inspect, install, export, switch, verify, version, _ = r.blocks(RETURN, 7)
    r.admin(f'install -D {r.t.reference("3.7")["etcd"]} etcd-release/etcd')
    for name in r.members:  # a quota that 0.4.0 has stored
        r.at(name, '''cd /var/lib/cairn/default/member; install -d -m 700 -o cairn -g cairn cairn
                      echo '{"quota":3221225472,"flag":0}' > cairn/quota; chown cairn: cairn/quota''')
    r.run_all([inspect, install])
    for name in r.members:
        r.run_all([export, switch], on=[name])
        succeeds(r, verify)
        assert 'Cairn' not in r.run(version, on=[name])
    assert {s['Status']['dbSizeQuota'] for s in r.json('endpoint', 'status')} == {3 << 30}
    for name in r.members:  # doctor would report it after the switch back
        r.at(name, 'rm /var/lib/etcd/default/member/cairn/quota')


def switch_back(r):
    restart_one_by_one(r, r.blocks(RETURN, 1, 'Switch back to Cairn')[0])


def findings(r):
    report = json.loads(r.admin('cairnctl doctor -w json', ok=False)[0])
    return [f for f in report['findings'] if f['severity'] in ('warning', 'critical') and f['identifier'] not in SPEED_FINDINGS]


def assert_tls_is_enforced(r):
    for url in (url for m in r.json('member', 'list')['members'] for url in m['clientURLs'] + m['peerURLs']):
        assert url.startswith('https://'), url
        # 35, 55 and 56: the port is open, and rejects a client without a certificate.
        assert r.admin(f'curl -skf {url}/version', ok=False)[2] in (35, 55, 56), url
    for name in r.members:
        assert r.at(name, 'curl -sf http://localhost:2379/version || curl -sf http://localhost:2380/version', ok=False)[2] != 0


def assert_backup_is_restorable(r, is_uploading):
    if is_uploading:
        r.admin('cairnctl backup wait')
    out = r.admin('cairnctl backup get latest.db file:///srv/backups/prod $([ ! -e backup.key ] || echo --backup-key=backup.key); rm latest.db')[0]
    assert f'revision {r.revision()} ' in out, out


def follow(r, *pages):
    for page in pages:
        before = r.revision()
        page(r)
        r.wait_healthy()
        r.assert_equal()
        assert_tls_is_enforced(r)
        assert r.revision() >= before
        assert_backup_is_restorable(r, page != return_to_etcd)
        until(f'doctor is clean after {page.__name__}', lambda: not findings(r), details=lambda: findings(r))
        print(f'{page.__name__}: TLS is enforced, revision {r.revision()} is restorable, doctor is clean', flush=True)


@pytest.mark.nightly
@covers(ADD, ADDRESS, CLONE, CORRUPTION, DISASTER, ENCRYPT, REMOVE, REPLACE, RETURN, UNDELETE, VERIFY)
def test_the_pages_one_after_another(t):
    t.reference('3.7')
    r = Installed(t, (*MEMBERS, 'm4', 'm5'))
    r.start_all()
    follow(r, authentication, diagnosis, undelete, verify_and_inspect, corruption, replacement, growing, shrinking, new_address,
           point_in_time, regret, quorum_loss, clone, encryption, total_loss, return_to_etcd, switch_back)


@pytest.mark.nightly
@covers(CONTINUOUS)
def test_the_pages_with_own_certificates(t):
    t.reference('3.7')
    r = Installed(t, setup=OWN)
    r.start_all()
    follow(r, enable_backup, authentication, undelete, verify_and_inspect, corruption, replacement,
           point_in_time, regret, quorum_loss, encryption, total_loss, return_to_etcd, switch_back)


# ---- clusters with --initial-* ----

def start_with_initial_flags(t, names=MEMBERS):
    r = Run(t, BUILT_IN, names)
    r.install_programs()
    r.prepare_admin()
    r.run_all(titled(ETCD_COMMANDS)[:2], on=names)
    r.run_all(titled(ETCD_COMMANDS)[2:4])
    authentication(r)
    return r


def snapshot_procedure(r):
    certificate, save, status, move_aside, restore, start_members, verify = titled(ETCD_COMMANDS)[6:13]
    r.run(certificate)
    before = contents(r)
    r.assert_equal()
    r.run(save)
    assert 'TOTAL KEYS' in r.run(status)
    r.admin('cairnctl put /registry/after-the-backup 1')
    old_revision = r.revision()
    r.at('m1', 'cp /var/backups/snap-*.db /srv/snapshot.db')
    r.lose('m1', 'm2')  # m3 keeps running, so that its data is moved aside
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
    r.at('m3', 'ls /var/lib/cairn/old-*/member/snap/db')


def recover_procedure(r):
    move_aside, _, start_members = r.blocks(ETCD_COMMANDS, 3, 'Restore a snapshot')
    inspect, recover = r.blocks(ETCD_COMMANDS, 2, 'Recover from quorum loss')
    before, old_revision = contents(r), r.revision()
    r.lose('m2', 'm3')
    r.admin('cairnctl snapshot save without-quorum.db')
    until('doctor reports a critical finding', lambda: r.admin('cairnctl doctor', ok=False)[2] == 2)
    assert 'last entry ' in r.run(inspect)
    commands = re.findall(r'^ *(cairnutl snapshot restore recovered\.db --name (\S+) .*)$', r.run(recover), re.M)
    assert [name for _, name in commands] == r.members, commands
    r.run(move_aside)
    for command, name in commands:
        r.at(name, f'DATA_DIR={DATA}; {command}')
    r.run(start_members)
    assert_restored(r, before, old_revision)


def backup_procedure(r):
    move_aside, restore_snapshot, start_members = r.blocks(ETCD_COMMANDS, 3, 'Restore a snapshot')
    get, verify = r.blocks(ETCD_COMMANDS, 2, 'Restore the continuous backup')
    enable_backup(r)
    before, old_revision = contents(r), r.revision()
    r.run(move_aside)
    bump = r.run(get).split()[-1]
    text = restore_snapshot.text.replace('/var/backups/snapshot.db', 'point.db').replace('my-cluster-2', 'my-cluster-3')
    r.run(restore_snapshot._replace(text=re.sub(r'--bump-revision=\d+', bump, text)), on=r.members)
    r.run(start_members)
    assert_restored(r, before, old_revision)
    assert re.search(r'parent +0001-', r.run(verify))
    assert_backup_is_restorable(r, True)
    until('doctor is clean', lambda: not findings(r), details=lambda: findings(r))

    # The snapshot is older than the backup, and its bump is too small.
    r.admin('cairnctl backup wait')
    old_revision = r.revision()
    r.run(move_aside)
    r.run(restore_snapshot, on=r.members)
    r.run(start_members)
    r.wait_healthy()
    r.admin(f'cairnctl watch k --rev={old_revision} > /dev/null 2>&1 & echo $! > watch.pid')
    assert_backup_is_restorable(r, True)
    until('doctor names the client', lambda: 'the client at 10.0.0.100' in str(findings(r)))
    r.admin('kill $(cat watch.pid)')
    until('one finding remains', lambda: [f['identifier'] for f in findings(r)] == ['writes-missing'], details=lambda: findings(r))
    assert 'other watchers are stale' in str(findings(r))


def member_procedures(r):
    add, start, promote = r.blocks(ETCD_COMMANDS, 3, 'Add a member')

    def settings(text):  # the members are printed in the order of their IDs
        return [sorted(re.split('[",]', line)) for line in text.splitlines() if line.startswith('ETCD_')]

    assert settings(r.run(add)) == settings(start.text)
    r.run_all([start, promote])
    assert len(r.member_names()) == 4
    r.admin('cairnctl member remove m4')

    r.site['m3'].kill()
    r.at('m3', 'rm -rf /var/lib/cairn; install -d -m 0700 -o cairn -g cairn /var/lib/cairn')
    r.at('m3', '''install -d -o cairn /var/lib/cairn/wal  # a separate WAL disk has survived
                  echo old > /var/lib/cairn/wal/0000000000000000-0000000000000000.wal
                  echo 'ETCD_WAL_DIR="/var/lib/cairn/wal"' >> /etc/default/cairn''')
    r.admin('until cairnctl put /registry/two-of-three 2; do sleep 1; done')
    r.run_all(r.blocks(ETCD_COMMANDS, 3, 'Replace a member'))
    assert r.member_names() == r.members and 'true' not in r.admin('cairnctl member list')[0]

    restart_one_by_one(r, r.blocks(ETCD_COMMANDS, 1, 'Switch to `CAIRN_JOIN`')[0])
    r.run(r.blocks(REPLACE, 2)[0], on=['m2'])
    r.assert_equal()


@pytest.mark.nightly
@covers(CONTINUOUS, *((ETCD_COMMANDS, b.section) for b in titled(ETCD_COMMANDS) if b.section != 'Start with discovery'))
def test_etcd_commands(t):
    r = start_with_initial_flags(t, (*MEMBERS, 'm4'))
    for procedure in (snapshot_procedure, recover_procedure, backup_procedure, member_procedures):
        procedure(r)


@pytest.mark.nightly
def test_force_new_cluster(t):
    """etcd's procedure for quorum loss is not recommended, but must keep working for existing runbooks."""
    r = start_with_initial_flags(t)
    r.assert_equal()
    before = contents(r)
    r.lose('m2', 'm3')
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


def test_every_backup_problem_is_documented(t):
    names = re.findall(r'^PROBLEM\(\w+, "(.*?)"', (ROOT / 'src/member/backup/uploader/problems.def').read_text(), re.M)
    page = (DOCS / CONTINUOUS).read_text()
    missing = [name for name in names if f'`{name}`' not in page]
    assert names and not missing, missing


def test_failure_modes_name_existing_tests(t):
    references = re.findall(r'`((?:test|sim)/\S+): (.+?)`', (DOCS / 'reference/backup-failures.md').read_text())
    missing = [(path, name) for path, name in references if name not in (ROOT / path).read_text()]
    assert references and not missing, missing
