"""Runs the pages of docs/how-to that need a real etcd, using their command blocks verbatim.

Covers the rolling migration from etcd 3.5, 3.6 and 3.7 and back under continuous writes, finishing the upgrade, and
a downgrade by one version. Debian's etcd 3.4 is too old for a mixed cluster and is reported as skipped.
"""
import json
import threading

import pytest

import reference
from cairn_test import ROOT, until
from operations import ETCD_COMMANDS, MEMBERS, OWN, OWN_CLUSTER, Run, both_setups, covers

MIGRATE = 'how-to/migrate-from-etcd.md'
RETURN = 'how-to/return-to-etcd.md'
UPGRADE = 'how-to/upgrade.md'

# Modeled on Debian's unit. It is installed in /etc/systemd/system, as a hand-written unit would be.
UNIT = """[Unit]
Description=etcd
[Service]
Environment=ETCD_NAME=%H
Environment=ETCD_DATA_DIR=/var/lib/etcd/default
EnvironmentFile=-/etc/default/%p
Type=notify
User=etcd
ExecStart=/usr/bin/etcd
[Install]
WantedBy=multi-user.target
"""


def etcd_binary(t, version):
    return reference.programs(t.build, version)['etcd'].resolve()


def install_etcd(r, version):
    for name in MEMBERS:
        r.at(name, f"""install -m 0755 {etcd_binary(r.t, version)} /usr/bin/etcd
cat > /etc/systemd/system/etcd.service <<'EOF'
{UNIT}EOF
id etcd > /dev/null 2>&1 || useradd --system --home /var/lib/etcd etcd
install -d -m 0700 -o etcd -g etcd /var/lib/etcd
install -d -m 0750 -o etcd -g etcd /etc/etcd/pki""")


def start_etcd(r, version):
    """Starts an etcd cluster with the addresses, certificates and settings from the document."""
    install_etcd(r, version)
    r.prepare_admin()
    settings, start, _ = r.blocks(ETCD_COMMANDS, 3, 'Start the members')
    _, certificates, _, _, own, _ = r.blocks(OWN_CLUSTER, 6)
    tls = own.text[own.text.index('ETCD_CERT_FILE'):own.text.rindex('\nEOF')]

    def as_etcd(text):
        return (text.replace('/etc/default/cairn', '/etc/default/etcd').replace('/etc/cairn', '/etc/etcd')
                .replace('/var/lib/cairn', '/var/lib/etcd').replace('-o cairn -g cairn', '-o etcd -g etcd')
                .replace('--no-block cairn', '--no-block etcd'))

    for block in (certificates, settings._replace(text=settings.text.replace('CAIRN_PKI_DIR=/etc/cairn/pki', tls))):
        r.run(block._replace(text=as_etcd(block.text)), on=r.members)
    r.run(start._replace(text=as_etcd(start.text)))


class Load:
    """Writes keys sequentially in the background and records the acknowledged writes."""

    def __init__(self, r):
        self.r, self.stopped, self.acked, self.tries = r, False, [], 0
        self.thread = threading.Thread(target=self.run, daemon=True)  # must not keep a failed test alive
        self.thread.start()

    def run(self):
        while not self.stopped:
            self.tries += 1
            if self.r.admin(f'cairnctl put /load/{self.tries} {self.tries}', ok=False)[2] == 0:
                self.acked.append(self.tries)

    def stop(self):
        self.stopped = True
        self.thread.join()
        kept = {int(k) for k in self.r.admin('cairnctl get /load/ --prefix --print-value-only')[0].split()}
        lost = set(self.acked) - kept
        assert self.acked and not lost, f'{len(lost)} of {len(self.acked)} acknowledged writes are lost'
        print(f'   {len(self.acked)} of {self.tries} writes acknowledged, none lost', flush=True)


def is_leader(r, name):
    out = r.admin(f'ETCDCTL_ENDPOINTS=https://10.0.0.{name[1]}:2379 cairnctl endpoint status -w json')[0]
    status = json.loads(out)[0]['Status']
    return status['leader'] == status['header']['member_id']


def leader_last(r):
    return sorted(MEMBERS, key=lambda name: is_leader(r, name))


def check(r, block):
    """Checks health and consistency, as the document requires before moving to the next member."""
    r.wait_healthy()
    r.assert_equal()
    r.run(block)


def versions(r):
    out = r.admin('cairnctl endpoint status --cluster -w json')[0]
    return sorted(s['Status']['version'] for s in json.loads(out))


def return_to_etcd(r, version):
    """Switches all members to the etcd that is installed."""
    inspect, _, *settings, switch, verify, show_version, _ = r.blocks(RETURN, 7)
    until('a new cluster has chosen its version', lambda: f'"etcdcluster":"{version}.0"' in r.run(inspect))
    for name in leader_last(r):
        r.run_all(settings, on=[name])
        r.run(switch, on=[name])
        check(r, verify)
        out = r.run(show_version, on=[name])
        assert f'etcd Version: {version}.' in out and 'Cairn' not in out, out


@covers(MIGRATE, (UPGRADE, 'Raise the compatibility version'), (UPGRADE, 'Downgrade the compatibility version'))
def migrate(t, version):
    r = Run(t, OWN, install='PREFIX=/usr/local ETCD_NAMES=no')
    install, inspect_block, migrate_block, after = r.blocks(MIGRATE, 4)
    r.site['admin'].sh('make install PREFIX=/usr/local ETCD_NAMES=no', cwd=str(ROOT))
    start_etcd(r, version)
    r.run(install, cwd=str(ROOT))
    r.run(inspect_block)
    load = Load(r)
    for name in leader_last(r):
        r.run(migrate_block, on=[name])
        check(r, after)
    assert all(v.startswith(version + '.') for v in versions(r)), versions(r)
    return_to_etcd(r, version)
    for name in leader_last(r):
        r.run(migrate_block, on=[name])
        check(r, after)
    load.stop()
    finish, = r.blocks(UPGRADE, 1, 'Raise the compatibility version')
    r.run(finish)
    assert all(v.startswith('3.7.') for v in versions(r)), versions(r)
    down, again, inspect_block = r.blocks(UPGRADE, 3, 'Downgrade the compatibility version')
    r.run(down)
    for name in leader_last(r):
        r.run(again, on=[name])
        check(r, inspect_block)
    assert all(v.startswith('3.6.') for v in versions(r)), versions(r)
    r.admin('cairnctl put after 1')
    r.assert_equal()


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_migration(t, version):
    migrate(t, version)


@both_setups
@covers(RETURN)
def test_return_without_earlier_etcd(t, setup):
    """The cluster has always run Cairn, which is also installed under etcd's names."""
    etcd = etcd_binary(t, '3.7')
    r = Run(t, setup)
    r.start_all()
    r.enable_authentication()
    r.admin(f'install -D {etcd} etcd-release/etcd')
    r.run(r.blocks(RETURN, 1, 'Install etcd')[0])
    load = Load(r)
    return_to_etcd(r, '3.7')
    load.stop()
    assert r.at('m1', 'find /etc/etcd -name "*ca.key"')[0] == ''
    for name in leader_last(r):
        r.run(r.blocks(RETURN, 1, 'Switch back to Cairn')[0], on=[name])
        r.wait_healthy()
    r.admin('cairnctl top --cluster -w json')  # which only Cairn members serve
    assert ('CAIRN_PKI_DIR' in r.at('m1', 'cat /etc/default/cairn')[0]) == (setup != OWN)
