# SPDX-License-Identifier: Apache-2.0
"""Tests `cairnctl install` on simulated machines with real systemd, starting with the seven commands of the cluster setup."""
import json

import pytest

from cairn_test import until
from installed import Installed
from operations import CLUSTER, DATA, covers

JOIN = '--join=m1=10.0.0.1,m2=10.0.0.2,m3=10.0.0.3'
FILES = 'find /etc/cairn /etc/default /etc/systemd/system /srv/backups -type f -exec md5sum {} + -o -print'
DROP_INS = '/etc/systemd/system/cairn.service.d'


def member_ids(r):
    """Returns the IDs of the started voters."""
    out, _, rc = r.admin('cairnctl member list -w json', ok=False)
    members = json.loads(out)['members'] if rc == 0 else []
    return {m['ID'] for m in members if m.get('clientURLs') and not m.get('isLearner')}


@covers(*((CLUSTER, heading) for heading in ('Create the certificates', 'Install the members', 'Configure the client', 'Verify')))
def test_seven_commands(t):
    r = Installed(t)
    for name in r.site.machines:
        r.at(name, 'rm /usr/bin/openssl; rm -r /etc/cairn')  # the packages do not create this directory
    init, = r.blocks(CLUSTER, 1, 'Create the certificates')
    copy, install, bootstrap = r.blocks(CLUSTER, 3, 'Install the members')
    assert sum(len(block.text.replace('\\\n', '').splitlines()) for block in (init, copy, install, install, bootstrap)) == 7
    assert b'GOFAIL_' in t.bin('cairn').read_bytes()
    assert r.at('m1', 'grep -c GOFAIL_ /usr/bin/cairn', ok=False)[0] == '0\n', 'the installed server has failpoints'
    out = r.start_all()
    assert 'is running, with the members' in out and 'It is empty' in out and 'change log    ok' in out, out
    r.run_all(r.blocks(CLUSTER, 1, 'Verify'))
    r.admin('cairnctl put /registry/one 1; cairnctl backup wait')

    pid = r.at('m3', 'systemctl show -P MainPID cairn')
    out = r.run(bootstrap, cwd='/srv/m3')
    assert 'Wrote' not in out and 'already running' in out and 'It has data' in out and r.at('m3', 'systemctl show -P MainPID cairn') == pid, out

    # A new machine with the old address.
    before = member_ids(r)
    r.at('m1', f'systemctl disable --now cairn; rm -r {DATA} /etc/cairn /etc/default/cairn /etc/systemd/system/cairn.service.d')
    assert 'm1 is a voter' in r.run(install, cwd='/srv/m1')
    assert len(now := member_ids(r)) == 3 and now != before

    # The first user's procedure, while the empty machines wait.
    r.admin('etcdctl snapshot save snapshot.db')
    r.lose(*r.members)
    for name in r.members:
        r.at(name, 'systemctl start --no-block cairn')
    for name in r.members:
        until(f'{name} waits', lambda: 'cairnctl restore --to latest' in r.at(name, 'systemctl show -P StatusText cairn')[0])
    cluster = ','.join(f'm{i}=https://10.0.0.{i}:2380' for i in (1, 2, 3))
    for i in (1, 2, 3):
        r.at(f'm{i}', f'etcdctl snapshot restore snapshot.db --name m{i} --initial-cluster {cluster} --initial-cluster-token t '
                      f'--initial-advertise-peer-urls https://10.0.0.{i}:2380 --data-dir {DATA}')
    for name in r.members:
        r.at(name, f'chown -R cairn:cairn {DATA}')
    r.wait_healthy()
    assert r.admin('etcdctl get /registry/ --prefix --keys-only')[0].split() == ['/registry/one']


@pytest.mark.nightly
def test_restore_on_new_machines(t):
    r = Installed(t)
    r.prepare_admin()
    command = f'cairnctl install {JOIN} --pki=pki/member --backup-to=file:///srv/backups/prod --restore=latest --bootstrap'

    def install_all():
        """As a configuration management tool would: the same command everywhere, at the same time."""
        for name in r.members:
            r.at(name, 'mkdir -p /etc/default; echo CAIRN_BACKUP_INTERVAL=1s > /etc/default/cairn')
        r.site.everywhere(lambda m: m.sh(command), r.members)

    install_all()
    r.admin('cairnctl put /registry/one 1; cairnctl backup wait')
    r.lose(*r.members)
    for name in r.members:
        _, error, rc = r.at(name, command, ok=False)
        assert rc != 0 and '--restore was removed' in error and 'is not empty' in error, error
    r.restore('cairnctl restore --to latest', ())
    assert r.admin('cairnctl get /registry/one --print-value-only')[0] == '1\n'


@pytest.mark.nightly
def test_bad_input_changes_nothing(t):
    r = Installed(t, names=('m1',))
    r.admin('cairnctl pki init; cairnctl pki init --dir=other; mkdir empty')

    def refused(flags, text):
        before = r.at('m1', FILES, ok=False)[0]
        _, error, rc = r.at('m1', f'cairnctl install {flags}', ok=False)
        assert rc != 0 and text in error, (flags, error)
        assert r.at('m1', FILES, ok=False)[0] == before, flags

    refused(JOIN, 'install requires --join')
    refused('--join=10.0.0.1,10.0.0.2 --pki=pki', 'List an odd number')
    refused('--join=10.0.0.7,10.0.0.8,10.0.0.9 --pki=pki', 'cannot find this machine in --join')
    refused('--join=m1=10.0.0.7 --name=m1 --pki=pki', 'which this machine does not have')
    refused('--join=10.0.0.1,a.invalid,b.invalid --pki=pki', 'the host a.invalid in --join does not resolve')
    refused(f'{JOIN} --pki=pki --name=m9', 'no entry called m9')
    refused(f'{JOIN} --pki=empty', '--pki must be the directory from')
    refused(f'{JOIN} --pki=pki --backup-to=/srv/backups/prod', 'must begin with file://')
    refused(f'{JOIN} --pki=pki --backup-to=file:///mnt/prod', 'not a mount point')
    refused(f'{JOIN} --pki=pki --backup-to=file:///srv/empty/prod', 'not a mount point')  # /srv is one
    refused(f'{JOIN} --pki=pki --backup-to=file:///tmp/prod', 'cannot access /tmp')
    assert 'Run it as root' in r.at('m1', f'setpriv --reuid=nobody cairnctl install {JOIN} --pki=pki', ok=False)[1]

    # The service was tried with its defaults.
    r.at('m1', 'systemctl start cairn; cairnctl put a 1')
    refused(f'{JOIN} --pki=pki', 'stop it first')
    r.at('m1', 'systemctl stop cairn')
    refused(f'{JOIN} --pki=pki', '=http://localhost:2380, which does not match')
    r.at('m1', f'echo CAIRN_JOIN={JOIN.removeprefix("--join=")} > /etc/default/cairn')
    refused(f'{JOIN} --pki=pki', '=http://localhost:2380, which does not match')
    r.at('m1', f'mv {DATA} /var/lib/cairn/trial; echo ETCD_INITIAL_CLUSTER=m1=https://10.0.0.9:2380 > /etc/default/cairn')
    refused(f'{JOIN} --pki=pki', '--join lacks a member of ETCD_INITIAL_CLUSTER')
    r.at('m1', 'echo ETCD_CERT_FILE=/a > /etc/default/cairn')
    refused(f'{JOIN} --pki=pki', 'ETCD_CERT_FILE is set')
    for setting, text in (('ETCD_LISTEN_PEER_URLS=http://0.0.0.0:2380', 'the members use TLS'),
                          ('ETCD_DATA_DIR=/srv/data', '/srv/data does not exist')):
        r.at('m1', f'echo {setting} > /etc/default/cairn')
        refused(f'{JOIN} --pki=pki', text)
    r.at('m1', 'touch /etc/settings; ln -sf /etc/settings /etc/default/cairn')
    refused(f'{JOIN} --pki=pki', 'is a symbolic link')
    r.at('m1', f'rm /etc/default/cairn; mkdir -p {DROP_INS}; '
               rf'printf "[Service]\nEnvironment=ETCD_DATA_DIR=/var/lib/cairn/trial\n" > {DROP_INS}/own.conf')
    refused(f'{JOIN} --pki=pki', '/var/lib/cairn/trial has the data of the member')
    r.at('m1', f'rm {DROP_INS}/own.conf')

    # The entry is found by its address, and the administrator's directory configures the client.
    r.at('m1', 'echo ETCD_QUOTA_BACKEND_BYTES=1000000000 > /etc/default/cairn')
    r.at('m1', 'cairnctl install --join=solo=10.0.0.1 --pki=pki --bootstrap')
    assert ', solo, https://10.0.0.1:2380' in r.at('m1', 'cairnctl member list', cwd='/')[0]
    assert 'ETCD_QUOTA_BACKEND_BYTES' in r.at('m1', 'cat /etc/default/cairn')[0]
    assert DATA in r.at('m1', 'systemctl show -P RequiresMountsFor cairn')[0]
    refused('--join=solo=10.0.0.1,10.0.0.2,10.0.0.3 --pki=pki', 'another value of CAIRN_JOIN')
    refused('--join=solo=10.0.0.1 --pki=other', '/etc/cairn/pki/ca.crt exists with other content')


@pytest.mark.nightly
def test_rerun_uses_edited_settings_and_checks_the_members(t):
    r = Installed(t, names=('m1',))
    r.admin('cairnctl pki init')
    r.at('m1', 'install -d -o cairn -g cairn /srv/data /srv/backups/old /srv/backups/new; touch /srv/backups/old/file; '
               'mkdir -p /etc/default; echo ETCD_DATA_DIR=/srv/data > /etc/default/cairn; '
               'echo ETCD_LISTEN_CLIENT_URLS=https://10.0.0.1:4001 >> /etc/default/cairn')
    command = 'cairnctl install --join=m1=10.0.0.1 --pki=pki --bootstrap'
    assert 'old is not empty' in r.at('m1', f'{command} --backup-to=file:///srv/backups/old', ok=False)[1]
    r.at('m1', 'sed -i s,backups/old,backups/new, /etc/default/cairn')
    assert 'It is empty' in r.at('m1', command)[0]

    r.at('m1', f'sed -i s/^CAIRN_JOIN=.*/CAIRN_JOIN={JOIN.removeprefix("--join=")}/ /etc/default/cairn')
    _, error, rc = r.at('m1', f'cairnctl install {JOIN} --pki=pki --bootstrap --wait=2s', ok=False)
    assert rc == 1 and 'm2 is not a member of the running cluster' in error, error
