# SPDX-License-Identifier: Apache-2.0
"""Tests mistakes and interruptions of `cairnctl restore` and `rejoin` under real systemd. The simulator covers their order."""
import re
import time

import pytest

from backups import key_pair
from cairn_test import ROOT, until
from installed import Background, Installed
from operations import DATA

ID = r'cairnctl rejoin (\w+)\n'
STATE = f'systemctl show -P MainPID cairn; ls -A {DATA}'


def started(t):
    r = Installed(t)
    r.start_all()
    r.admin('cairnctl put k old')
    r.assert_equal()
    r.admin('cairnctl snapshot save snapshot.db; cairnctl put k new; cairnctl backup wait')
    return r


def value(r):
    return r.admin('cairnctl get k --print-value-only')[0].strip()


def fails(r, name, command, text):
    out, err, rc = r.at(name, command, ok=False)
    assert rc != 0 and text in err, out + err


def mistakes_change_nothing(r):
    before = [r.at(name, STATE) for name in r.members]
    r.admin('head -c 9000 snapshot.db > truncated.db; truncate -s 8G large.db')
    for command, text in (
            ('restore --yes truncated.db', 'truncated.db is truncated'),
            ('restore --yes --skip-hash-check truncated.db', 'is truncated'),
            ('restore --yes <(cat snapshot.db)', 'is empty or not a regular file'),
            ('restore --yes large.db', f'not enough disk space in {DATA}'),
            ('restore --yes missing.db', 'cannot read missing.db'),
            ('restore --yes --to -10m', 'Nothing was changed'),
            ('restore --yes snapshot.db --without=m3', 'is in --without, but its member is running'),
            ('restore --yes snapshot.db --start-revision=5', 'Use --start-revision=2000000000'),
            ('restore snapshot.db', 'not confirmed'),
            ('restore snapshot.db --to latest', 'exactly one of'),
            ('restore --yes snapshot.db --endpoints=https://other:2379', 'Remove --endpoints'),
            ('restore --cancel', 'no restore is in progress'),
            ('rejoin 123', 'no other machine coordinates a restore')):
        fails(r, 'm1', f'cairnctl {command}', text)
    hide = "unshare --mount sh -c 'mount -t tmpfs none /srv/backups; cairnctl restore --yes snapshot.db'"
    fails(r, 'm1', hide, 'add --start-revision=4000000000')
    other = f'set -a; . /etc/default/cairn; ETCD_NAME=m2 ETCD_DATA_DIR={DATA} CAIRN_PKI_EXTRA_HOSTS=10.0.0.1'
    fails(r, 'm1', f'{other} cairnctl restore --no-service --yes snapshot.db', 'does not run on this machine')
    fails(r, 'admin', 'cairnctl restore snapshot.db', 'CAIRN_JOIN is not set')
    out = r.at('m1', 'cairnctl restore --dry-run snapshot.db --without=m9')[0]
    assert 'so 1 revisions will be undone' in out and 'm9 in --without is not' in out and 'has succeeded' not in out, out
    assert [r.at(name, STATE) for name in r.members] == before and value(r) == 'new'


def cancel(r):
    run = Background(r, 'm1', 'cairnctl restore snapshot.db')
    restore_id = run.expect(ID)[1]
    fails(r, 'm2', f'cairnctl rejoin {restore_id[1:]}', f'm1: waits for the restore {restore_id}')
    fails(r, 'm2', 'cairnctl restore --yes snapshot.db', f'm1 coordinates another restore, {restore_id}')
    fails(r, 'm1', 'cairnctl restore --cancel', 'is already running')
    until('the old cluster takes a write', lambda: r.admin('cairnctl put k newest', ok=False)[2] == 0)
    run.kill()
    r.at('m2', f'cairnctl rejoin {restore_id}; rm {DATA}/restore.marker')  # as if a mount had hidden it
    until('the marker is back', lambda: 'restore.marker\n' in r.at('m2', STATE)[0])
    fails(r, 'm2', 'cairnctl restore --cancel', 'Cancel it there')
    run = Background(r, 'm1', 'cairnctl restore --from-disk', ('yes', 'no'))
    assert run.expect(ID)[1] == restore_id
    r.at('m3', f'cairnctl rejoin {restore_id}')
    assert 'The disk of m3 is newer' in run.wait(1)

    r.site['m3'].kill()  # it sees the cancel only after m1 has returned to the old cluster
    r.at('m1', 'cairnctl restore --cancel')
    r.at('m3', 'systemctl start cairn')
    r.wait_healthy()
    assert value(r) == 'newest' and r.revision() < 1000


def excluded_machines_return(r):
    for name in ('m2', 'm3'):
        r.site[name].kill()
    fails(r, 'm1', 'cairnctl restore --yes snapshot.db --without=m2,m3', '--excluded-are-off')
    run = Background(r, 'm1', 'cairnctl restore snapshot.db --without=m2,m3', ('yes', 'yes'))
    assert 'with the voters m1.' in run.wait() and value(r) == 'old'
    for name in ('m2', 'm3'):
        r.at(name, 'systemctl start --no-block cairn')
    for name in ('m2', 'm3'):
        until(f'{name} stops', lambda: run.expect(ID)[0].strip() in r.at(name, 'systemctl show -P StatusText cairn')[0])
    for name in ('m2', 'm3'):
        assert f'The old data is in {DATA}/restore.old-' in r.at(name, run.expect(ID)[0])[0]
    assert r.member_names() == r.members and value(r) == 'old'
    assert 'has succeeded. This is a new one' in r.at('m1', 'cairnctl restore --dry-run snapshot.db')[0]


def test_mistakes(t):
    r = started(t)
    mistakes_change_nothing(r)
    cancel(r)
    excluded_machines_return(r)


def without_backup(r):
    for name in r.members:
        r.at(name, 'sed -i /BACKUP/d /etc/default/cairn; systemctl restart cairn')
    r.wait_healthy()
    return r


def remove_files(r, name):
    r.at(name, f'rm -r {DATA}')
    until('the loss is detected', lambda: 'data files lost' in r.at(name, 'systemctl show -P StatusText cairn')[0])


@pytest.mark.nightly
def test_running_members_hold_the_last_copy(t):
    r, warning = without_backup(started(t)), 'may exist only in running members whose data files were removed'

    def write_and_remove_files():
        r.admin('cairnctl put k last')
        r.assert_equal()
        revision = r.revision()
        for name in r.members:
            assert warning not in r.at('m1', 'cairnctl restore --dry-run snapshot.db')[0]
            remove_files(r, name)
        return revision

    revision = write_and_remove_files()
    before = [r.at(name, 'systemctl show -P MainPID cairn') for name in r.members]
    out, err, rc = r.at('m1', 'cairnctl restore --yes --wait=1s snapshot.db', ok=False)
    assert rc != 0 and f'{revision} {warning}' in out and f'is at revision {revision},' in out and '--allow-older' in err, out + err
    assert warning in r.at('m1', 'cairnctl restore --from-disk', ok=False)[0]
    assert [r.at(name, 'systemctl show -P MainPID cairn') for name in r.members] == before
    r.admin('cairnctl snapshot save rescued.db')
    assert warning not in r.restore('cairnctl restore rescued.db', rejoin_flags=' --allow-older') and value(r) == 'last'

    # After the restart of the members, only the command knows the revisions that clients have seen.
    revision = write_and_remove_files()
    r.restore('cairnctl restore --allow-older snapshot.db', rejoin_flags=' <<< yes')
    assert value(r) == 'old' and r.revision() > revision


@pytest.mark.nightly
def test_files_are_removed_while_the_restore_waits(t):
    r = without_backup(started(t))
    run = Background(r, 'm1', 'cairnctl restore snapshot.db')
    rejoin = run.expect('Run on each: (.*)\n')[1]
    until('m2 and m3 take a write', lambda: r.admin('cairnctl --endpoints=https://10.0.0.2:2379 put k last', ok=False)[2] == 0)
    for name in ('m2', 'm3'):
        remove_files(r, name)
        pid = r.at(name, 'systemctl show -P MainPID cairn')
        fails(r, name, f'{rejoin} < /dev/null', '--allow-older')
        assert r.at(name, 'systemctl show -P MainPID cairn') == pid
    run.kill()
    r.admin('cairnctl snapshot save rescued.db')
    r.restore('cairnctl restore rescued.db', rejoin_flags=' --allow-older')
    assert value(r) == 'last'


@pytest.mark.nightly
def test_wait_outlasts_the_certificate(t):
    r = started(t)
    r.at('m3', 'systemctl stop cairn; echo CAIRN_PKI_CERT_VALIDITY=10s >> /etc/default/cairn')
    output = r.restore('cairnctl restore snapshot.db --without=m3', ('m2',))
    run = Background(r, 'm3', f'cairnctl rejoin --no-service {re.search(ID, output)[1]}')
    run.expect('Waiting for the vote of m3.*\n  m3 .*connection refused')  # after at least 15 s
    r.at('m3', 'systemctl start cairn')
    assert 'with the voters m1, m2, m3.' in run.wait() and value(r) == 'old'


@pytest.mark.nightly
def test_regret_and_lost_coordinator(t):
    r = started(t)
    r.restore('cairnctl restore snapshot.db')
    assert 'may have a newer' in r.restore(f'cairnctl restore --from-disk {DATA}/restore.old-*')
    assert value(r) == 'new' and r.revision() == 4_000_000_000

    run = Background(r, 'm3', 'cairnctl restore --to latest')
    r.at('m2', run.expect(ID)[0])
    run.kill()
    r.site['m3'].kill()
    fails(r, 'm1', 'cairnctl restore --yes snapshot.db', 'If m3 is lost, add --without=m3')
    r.at('m1', 'systemctl stop cairn')
    run = Background(r, 'm1', 'cairnctl restore --no-service snapshot.db --without=m3')
    run.expect('Start it now')
    r.at('m1', 'systemctl start --no-block cairn')
    r.at('m2', run.expect(ID)[0])
    run.wait()
    r.at('m3', run.expect(ID)[0])
    assert r.member_names() == r.members and value(r) == 'old'

    # All is lost before the backup has the restored cluster.
    r.lose(*r.members)
    r.admin('rm -r backups/prod/0004-*')
    for name in r.members:
        r.at(name, 'systemctl start --no-block cairn')
    until('m2 waits', lambda: 'contains a backup' in r.site['m2'].log())
    r.restore('cairnctl restore snapshot.db', ())
    assert value(r) == 'old' and r.revision() == 8_000_000_000


@pytest.mark.nightly
def test_unmounted_volumes(t):
    r = started(t)
    r.admin('openssl genrsa -out backup.key 2048')
    fails(r, 'm1', 'cairnctl restore --yes --to latest --backup-key=backup.key', 'would upload its data unencrypted')
    for name in ('m2', 'm3'):
        r.at(name, f'systemctl stop cairn; mv {DATA} {DATA}.volume')
    for name in ('m2', 'm3'):
        r.at(name, 'systemctl start --no-block cairn')
    until('the warning', lambda: r.at('m1', 'cairnctl restore --dry-run snapshot.db')[0].count('only unmounted') == 2)
    cluster = re.search(r'Cluster (\w+) is running', r.restore('cairnctl restore snapshot.db', ()))[1]
    for name in ('m2', 'm3'):
        r.at(name, f'systemctl stop cairn; rm -r {DATA}; mv {DATA}.volume {DATA}; systemctl start --no-block cairn')
    for host in ('10.0.0.2', '10.0.0.3'):
        until('the old member is stopped', lambda: 'cluster_replaced' in r.admin(f'cairnctl --endpoints=https://{host}:2379 doctor', ok=False)[0])
        assert r.admin(f'cairnctl --endpoints=https://{host}:2379 get k', ok=False)[2] != 0
    fails(r, 'm2', f'cairnctl rejoin {cluster}', 'Run `cairnctl restore --from-disk` on m1')
    r.restore('cairnctl restore --from-disk')

    # The command cannot name the parent timeline, and the coordinator is not the uploader.
    r.at('m1', 'echo CAIRN_BACKUP_TO=file:///missing >> /etc/default/cairn')
    r.restore('cairnctl restore snapshot.db --start-revision=8000000000')
    until('the backup continues', lambda: 'revision 8000000000 of' in r.at('m2', 'cairnctl restore --dry-run --to latest', ok=False)[0])


@pytest.mark.nightly
def test_new_machines_lack_the_encryption_setting(t):
    r = started(t)
    certificate = key_pair(t, 'backup', ['rsa:2048'])[0].read_text()
    for name in r.members:
        r.at(name, f"echo '{certificate}' > /etc/cairn/backup.crt; echo CAIRN_BACKUP_ENCRYPT_TO=/etc/cairn/backup.crt >> /etc/default/cairn;"
                   'systemctl restart cairn; sed -i /ENCRYPT_TO/d /etc/default/cairn')
    r.wait_healthy()
    r.admin('cairnctl put k secret; cairnctl backup wait')
    r.lose(*r.members, restarts=True)
    fails(r, 'm1', 'cairnctl restore --dry-run snapshot.db', 'would upload its data unencrypted')
    r.at('m1', 'cairnctl restore --dry-run snapshot.db --allow-plaintext')


@pytest.mark.nightly
def test_a_later_restore_ends_the_wait(t):
    r = started(t)
    r.at('m3', 'systemctl stop cairn')
    output = r.restore('cairnctl restore snapshot.db --without=m3', ('m2',))
    first = Background(r, 'm3', f'cairnctl rejoin --no-service {re.search(ID, output)[1]}')
    first.expect('Waiting for the vote of m3')
    second = Background(r, 'm3', 'cairnctl restore snapshot.db')
    assert f'the restore {second.expect(ID)[1]} has replaced this one' in first.wait(1)


UNUSUAL_UNIT = rf"""mkdir -p /usr/lib/systemd/system/cairn.service.d /etc/systemd/system/cairn.service.d /etc/default
cp {ROOT}/contrib/debian/etcd.conf /usr/lib/systemd/system/cairn.service.d
sed -i /default.etcd/d /usr/lib/systemd/system/cairn.service
cat > /etc/default/etcd <<'EOF'
ETCD_DATA_DIR=/var/lib/\
cairn/etcd
MORE="--snapshot-count 777 --strict-reconfig-check"
EOF
cat > /etc/systemd/system/cairn.service.d/own.conf <<'EOF'
[Service]
Environment=ETCD_MAX_WALS=7 \
    "ETCD_INITIAL_CLUSTER_TOKEN=a $b \"c\" 100%%"
ExecStart=
ExecStart=/usr/bin/cairn $MORE \
    --max-txn-ops=333
EOF"""


def test_systemd_evaluates_the_settings(t):
    r, data = Installed(t, names=('m1',)), '/var/lib/cairn/etcd'
    r.at('m1', UNUSUAL_UNIT)
    r.at('m1', 'cairnctl pki init; cairnctl install --join=m1=10.0.0.1 --pki=pki/member --bootstrap')
    assert data in r.at('m1', 'systemctl show -P RequiresMountsFor cairn')[0]
    r.at('m1', r"sed -i 's/^CAIRN_JOIN=m1=/&\\\n/' /etc/default/cairn")
    r.at('m1', 'cairnctl put k old; cairnctl snapshot save snapshot.db; cairnctl put k new; systemctl stop cairn')
    assert f'The old data is in {data}/' in r.at('m1', 'ETCD_DATA_DIR=/srv/wrong cairnctl restore --yes snapshot.db')[0]
    assert r.at('m1', 'cairnctl get k --print-value-only')[0] == 'old\n'
    exported = r.at('m1', 'cairnctl pki export /srv/exported; cat exported/etcd.env')[0].splitlines()
    assert {'ETCD_MAX_WALS=7', 'ETCD_SNAPSHOT_COUNT=777', 'ETCD_STRICT_RECONFIG_CHECK=true', 'ETCD_MAX_TXN_OPS=333',
            """ETCD_INITIAL_CLUSTER_TOKEN='a $b "c" 100%'"""} <= set(exported), exported

    # The service's user replaces its directory with a link.
    r.at('m1', f'systemctl stop cairn; mv {data} {data}.real; mkdir /srv/of-root; install -d -o nobody /srv/of-nobody')
    for target in ('of-root', 'of-nobody', 'of-root/missing'):
        r.at('m1', f'setpriv --reuid=cairn ln -sfn /srv/{target} {data}')
        for command in ('restore --yes snapshot.db', 'restore --no-service --cancel', 'rejoin 1', 'install --join=m1=10.0.0.1 --pki=pki'):
            fails(r, 'm1', f'cairnctl {command}', 'symbolic link that does not belong to root')
    assert r.at('m1', 'find of-root of-nobody -mindepth 1; find /run -name "cairnctl-*"')[0] == ''
    r.at('m1', f'ln -sfn {data}.real {data}; cairnctl restore --dry-run snapshot.db')

    for path in ('/etc/default', '/etc/default/etcd'):
        fails(r, 'm1', f'chown cairn {path}; cairnctl restore --dry-run snapshot.db', 'a user other than root can change')
        r.at('m1', f'chown root {path}')
    r.at('m1', "sed -i 's,=/usr/bin/cairn,=/usr/bin/nice cairn,' /etc/systemd/system/cairn.service.d/own.conf")
    fails(r, 'm1', 'cairnctl restore --dry-run snapshot.db', 'Run `systemctl daemon-reload`')
    fails(r, 'm1', 'systemctl daemon-reload; cairnctl restore --dry-run snapshot.db', 'runs /usr/bin/nice')


@pytest.mark.nightly
def test_the_watchdog_spares_a_fenced_server(t):
    r, pid = started(t), 'systemctl show -P MainPID cairn'
    r.at('m1', 'sed -i s/^WatchdogSec=.*/WatchdogSec=8/ /usr/lib/systemd/system/cairn.service; systemctl daemon-reload; systemctl restart cairn')
    before = r.at('m1', pid)[0]
    run = Background(r, 'm1', 'cairnctl restore snapshot.db')
    rejoin = run.expect(ID)[0]
    time.sleep(12)
    for name in ('m2', 'm3'):
        r.at(name, rejoin)
    run.wait()
    assert r.at('m1', pid)[0] == before
    r.at('m1', f'kill -STOP {before}')
    until('the watchdog works again', lambda: r.at('m1', pid)[0] != before)
