"""Debian's Patroni, PostgreSQL and vip-manager on three members with client certificates and authentication. Needs root.

After each event, PostgreSQL must fail over, the virtual IP address must follow, and no row may be lost. Add -s to see the steps.
"""

import pytest

from cairn_test import Server, until
from name_server import private_namespaces
from patroni_cluster import LEADER_KEY, PASSWORD, Databases, unpack, versions
from shell_restore import Command, bootstrapped

QUOTA = 64 << 20
ISOLATED_GROUP = 4242


def start(c, db):
    """Patroni lists the members before it logs in."""
    for node in db.nodes:
        node.start_patroni()
        node.start_vip_manager()


def set_a_password(c, db):
    """Configuration management sets the same password again, while the watches of vip-manager are open.

    Patroni's own user is left alone: Patroni 4.0.7 needs a restart after that (docs/how-to/migrate-from-etcd.md).
    """
    c.ctl('user', 'passwd', 'vip', '--interactive=false', input=PASSWORD)
    db.fail_over()


def fill_the_quota(c, db):
    """A failover needs a new lease and a new key. It must work when etcd's standard alert begins, at 95 %."""
    count = 0
    while (free := 0.95 * QUOTA - max(e['Status']['dbSizeInUse'] for e in c.json('endpoint', 'status'))) > 0:
        count += 1
        c.ctl('put', f'/fill/{count}', input='x' * (1_000_000 if free > 10_000_000 else 100_000))
    db.fail_over()
    db.check()
    revision = c.json('del', '/fill/', '--prefix')['header']['revision']
    c.ctl('compaction', str(revision), '--physical')


def kill_the_leader(c, db):
    leader = c.leader()
    leader.kill()
    db.fail_over()
    c.wait([leader.start()])


def boot_without_a_leader(c, db):
    """A member restarts behind a firewall that blocks its peers. It must not serve the name of the old primary."""
    m = c.members[0]
    m.stop()
    peer_ports = ', '.join(str(other.peer_port) for other in c.members)
    c.t.run(['nft', '-f', '-'], input=f'''
        add table ip cut
        add chain ip cut out {{ type filter hook output priority 0; }}
        add rule ip cut out tcp dport {m.peer_port} drop
        add rule ip cut out meta skgid {ISOLATED_GROUP} tcp dport {{ {peer_ports} }} drop
    ''')
    Server.start(m, wait=False, group=ISOLATED_GROUP)
    until('the member responds', m.readiness)
    db.fail_over()
    db.check()
    out, _, rc = m.ctl('get', LEADER_KEY, '--consistency=s', ctl='etcdctl', ok=False)
    assert rc != 0 and m.get('/livez')[0] == 200, out
    c.t.run(['nft', 'delete', 'table', 'ip', 'cut'])
    c.wait()


def restore(c, db):
    """The snapshot names the old primary. The steps are those of docs/how-to/disaster-recovery.md."""
    first, *others = c.members
    first.ctl('snapshot', 'save', 'patroni.db')
    db.fail_over()
    primary = db.check()
    for node in db.nodes:
        node.kill('patroni')
        node.kill('vip-manager')
    Command(first, 'restore', '--yes', '--drop-leases', 'patroni.db').rejoin(others).wait()
    assert c.wait().ctl('get', LEADER_KEY)[0] == ''
    for node in db.nodes:
        (db.dir / node.name / 'postmaster.pid').unlink(missing_ok=True)  # the next PID namespace reuses its number
        node.start_vip_manager()
    primary.start_patroni()
    assert db.check() is primary
    db.other(primary).start_patroni()
    db.fail_over()


@pytest.mark.nightly
def test_postgresql_fails_over(t):
    root = unpack(t)
    print(f'\n{versions(root)}')
    with private_namespaces():
        c = bootstrapped(t, ETCD_QUOTA_BACKEND_BYTES=str(QUOTA), ETCD_BCRYPT_COST='4')
        db = Databases(c, root)
        for step in (start, set_a_password, boot_without_a_leader, kill_the_leader, restore, fill_the_quota):
            step(c, db)
            print(f'{step.__name__}: {db.check().name} is the primary and has the address; both nodes have {db.rows} rows', flush=True)
