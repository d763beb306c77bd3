# SPDX-License-Identifier: Apache-2.0
"""Tests features in combination: --join, the built-in PKI, authentication, an encrypted backup, a pinned version and a standby."""
import shutil

import pytest

from backups import key_pair
from cairn_test import read_existing, until
from join import JoinCluster, JoinMember, Writers
from shell_restore import lose_all, restore_lost

SECRET = 'the-password-of-everything'


def encrypted_backup(t):
    """Returns the flags of members that keep an encrypted backup."""
    cert, _ = key_pair(t, 'backup', ['rsa:2048'])
    (t.dir / 'repository').mkdir()
    return [f'--backup-to=file://{t.dir}/repository', '--backup-interval=1s', f'--backup-encrypt-to={cert}', '--bcrypt-cost=4']


def bootstrap_with_users(c):
    for m in c.members:
        m.start()
    c.ctl('bootstrap')
    c.ctl('user', 'add', 'root', '--no-password')
    c.ctl('user', 'add', 'alice:alice')
    c.ctl('auth', 'enable')
    c.ctl('put', 'secret', SECRET)


def backup(c, *args, **kw):
    return c.ctl('backup', *args, f'--backup-auth-key-file={c.dir}/backup-auth.key', **kw)


def assert_has_data_and_users(c):
    for m in c.members:
        assert m.ctl('get', 'secret', '--print-value-only')[0] == SECRET + '\n'
        assert 'permission denied' in m.ctl('get', 'secret', '--user=alice:alice', ok=False)[1]
    c.assert_equal()


def lose_and_restore(c):
    """Deletes the data of all members, and restores the backup."""
    backup(c, 'wait')
    revision = c.json('get', 'secret')['header']['revision']
    restore_lost(lose_all(c), '--to=latest', '--backup-key=backup.key')
    assert c.wait().json('get', 'secret')['header']['revision'] > revision
    assert_has_data_and_users(c)


def replace_under_load(c, m):
    with Writers(c) as writers:
        before = c.listed()
        c.wait_replaced(m.wipe().start(), before)
    writers.check()
    return writers


def assert_backup_is_sound(c):
    backup(c, 'wait')
    backup(c, 'check', '--backup-key=backup.key')
    until('a backup status without findings', lambda: c.ctl('backup', 'status', ok=False)[2] == 0,
          details=lambda: c.ctl('backup', 'status', ok=False))
    objects = read_existing((c.t.dir / 'repository').rglob('*'), lambda f: f.is_file() and SECRET.encode() in f.read_bytes())
    assert objects and not any(objects.values()), objects


@pytest.mark.nightly
@pytest.mark.parametrize('pin', [pytest.param(None, marks=pytest.mark.nightly), '3.5'])
def test_restored_cluster_replaces_a_member_and_is_restored_again(t, pin):
    c = JoinCluster(t, args=encrypted_backup(t) + ([f'--compatibility-version={pin}'] if pin else []))
    bootstrap_with_users(c)
    lose_and_restore(c)
    writers = replace_under_load(c, c.leader())
    lose_and_restore(c)
    writers.check()
    assert all(f'"etcdcluster":"{pin or "3.7"}.0"' in m.get('/version')[1] for m in c.members)
    assert_backup_is_sound(c)


@pytest.mark.nightly
def test_upgrade_and_rollback_under_load(t):
    """A member also replaces itself while the versions are mixed, in each direction. The previous release runs the restored cluster."""
    c = JoinCluster(t, args=encrypted_backup(t))
    previous, current = str(t.previous_release()), str(t.bin('cairn'))
    for m in c.members:
        m.binary = previous
    bootstrap_with_users(c)
    with Writers(c) as writers:
        for binary in current, previous:
            for m in c.members:
                m.stop()
                m.binary = binary
                c.wait([m.start()])
                if m is c.members[0]:
                    before = c.listed()
                    c.wait_replaced(m.wipe().start(), before)
                backup(c, 'wait')
                assert_has_data_and_users(c)
    writers.check()
    lose_and_restore(c)
    writers.check()


def start_standby(c):
    """Starts a standby of the only member, with the same CAs. It replaces that member in `c`. Returns both."""
    source, = c.members
    source.join = source.entry
    c.args, c.members = encrypted_backup(c.t), [standby := JoinMember(c, 'm4')]
    credentials = install_credentials(c)
    standby.args = [f'--standby-of={source.url}', f'--standby-cacert={credentials}/ca.crt',
                    f'--standby-cert={credentials}/admin.pem', f'--standby-key={credentials}/admin.pem']
    c.start()
    return source, standby


def install_credentials(c):
    (directory := c.t.dir / 'source').mkdir(exist_ok=True)
    for name in ('member/ca.crt', 'admin.pem'):
        shutil.copy(c.dir / name, directory)
    return directory


@pytest.mark.nightly
def test_standby_follows_through_a_ca_rotation(t):
    """Follows "Rotate the CAs" in docs/how-to/second-site.md."""
    c = JoinCluster(t, size=1, args=['--bcrypt-cost=4'])
    bootstrap_with_users(c)
    source, standby = start_standby(c)

    def reloads():
        return standby.log().count('new connections use them","endpoint":"outgoing peer"')

    for step in ('trust', 'switch', 'retire'):
        assert 'standby' in source.ctl('pki', 'rotate-ca', step, '--wait=60s')[0]
        c.update_clients()
        before = reloads()
        install_credentials(c)
        source.install()
        standby.install()
        until('the standby has loaded the files', lambda: reloads() > before)
        c.ctl('standby', 'status')
    source.ctl('pki', 'rotate-ca', 'finish', '--wait=60s')
    source.stop()
    c.args = []
    c.wait([source.start()])
    source.ctl('put', 'after', '1')
    until('the standby has reconnected', lambda: c.ctl('get', 'after', ok=False)[0] == 'after\n1\n')
    assert_backup_is_sound(c)


@pytest.mark.nightly
@pytest.mark.parametrize('is_forced', [pytest.param(False, marks=pytest.mark.nightly), True], ids=['planned', 'forced'])
def test_promoted_standby_grows_replaces_itself_and_is_restored(t, is_forced):
    c = JoinCluster(t, size=1, args=['--bcrypt-cost=4', '--compatibility-version=3.6'])
    bootstrap_with_users(c)
    source, standby = start_standby(c)
    source.ctl('put', 'followed', '1')
    c.ctl('standby', 'verify')
    assert_backup_is_sound(c)

    if is_forced:
        source.kill()
    c.ctl('standby', 'promote', *(['--force', '--yes'] if is_forced else []))
    source.wipe()
    standby.args = []
    c.members += [JoinMember(c, 'm5'), JoinMember(c, 'm6')]
    with Writers(c) as writers:
        for m in [m.start() for m in c.members[1:]]:
            c.wait_replaced(m, {})
    writers.check()
    assert_has_data_and_users(c)

    replace_under_load(c, standby)
    lose_and_restore(c)
    writers.check()
    assert c.ctl('get', 'followed', '--print-value-only')[0] == '1\n'
    assert all('"etcdcluster":"3.6.0"' in m.get('/version')[1] for m in c.members)
    assert_backup_is_sound(c)
