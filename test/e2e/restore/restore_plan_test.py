# SPDX-License-Identifier: Apache-2.0
"""The tools on machines that Cairn did not set up. test/interop/kube_restore_test.py and test/containers add Kubernetes."""
import json

import operations
from machines import ADMIN, Site
from own_unit import OwnUnits, paste, plan


def fails(machine, command, text):
    _, err, rc = machine.sh(command, ok=False)
    assert rc not in (0, 10) and text in err, err


def test_the_printed_commands_restore_etcd(t):
    c = OwnUnits(t, t.debian_program('etcd'))
    m1, stranger = c.machines[0], c.site[ADMIN]
    c.install(stranger, [ADMIN])
    first_id, _ = c.wait()
    assert 'https://10.0.0.1:2379 from etcd.service' in m1.sh('cairnctl put /registry/a 1; cairnctl snapshot save s.db')[1]
    fails(m1, 'etcdctl get x --command-timeout=100ms', 'deadline')
    c.lose_data()
    quick = 's.db --command-timeout=100ms'
    fails(m1, f'cairnctl restore {quick}', '--yes or --initial-cluster')
    fails(m1, f'cairnctl restore {quick} --yes', '--start-revision=')
    phases, _ = plan(m1, quick, r'yes\nyes\n')
    for phase, text in zip(phases, ['not part of this restore', 'phase 1 has not run', 'phase 1 has not run']):
        fails(stranger, phase, text)
    fails(m1, f'mv s.db t.db; trap "mv t.db s.db" EXIT\n{phases[0]}', 'copy the snapshot')
    m1.sh(phases[0])
    fails(m1, phases[2], 'run phase 2')
    paste(phases, c.machines)
    second_id, second_revision = c.wait()
    m1.sh('cairnctl put /registry/b 2')
    paste(phases, c.machines)
    assert second_id != first_id and second_revision > 10 ** 9 and c.json('get /registry/ --prefix')['count'] == 2
    # A running cluster answers both questions.
    m1.sh('gzip s.db')
    again, err = plan(m1, 's.db.gz')
    assert 'from the cluster' in err and c.json('get /registry/ --prefix')['count'] == 2
    paste(again, c.machines)
    fails(m1, phases[1], 'a later restore has begun')
    assert c.wait()[1] > second_revision + 10 ** 9 and c.json('get /registry/ --prefix')['count'] == 1
    c.machines[1].sh('ls /var/lib/etcd/restored-*/old.*/{member/snap/db,wal/*.wal}')
    stranger.sh('cairnctl get x; [ "$(ls /var/lib/etcd)" = member ]')
    # One disk survives.
    m1.sh('cairnctl put /registry/c 3')
    for m in c.machines:
        m.sh('systemctl kill -s KILL etcd; systemctl stop etcd')
    c.machines = [m1]
    alone = '--from-disk --command-timeout=100ms --initial-cluster m1=https://10.0.0.1:2380'
    fails(m1, f'cairnctl restore {alone} --yes', '--excluded-are-off')
    paste(plan(m1, f'{alone} --excluded-are-off')[0], c.machines)
    assert c.wait() and c.json('get /registry/ --prefix')['count'] == 2
    fails(m1, 'cairnctl restore s.db.gz --command-timeout=100ms --yes', 'lacks members of the source')


def test_finding_the_member(t):
    c = OwnUnits(t, t.bin('cairn'), ['m1'])
    (m1,), manifest = c.machines, '/etc/kubernetes/manifests/etcd.yaml'
    c.wait()
    m1.sh('cairnctl put a 1; cairnctl snapshot save s.db')
    paste(plan(m1, 's.db')[0], c.machines)
    assert c.wait()[1] > 10 ** 9
    name = "`touch /hacked` $HOME '\x1b"
    pod = {'spec': {'volumes': [{'name': 'data', 'hostPath': {'path': '/mnt/etcd'}}], 'containers': [
        {'name': 'etcd', 'volumeMounts': [{'name': 'data', 'mountPath': '/data'}],
         'command': ['etcd', f'--name={name}', '--data-dir=/data/x', '--unknown-flag', '--advertise-client-urls=http://127.0.0.1:1']}]}}
    m1.sh(f"mkdir -p /etc/kubernetes/manifests; cat > {manifest} <<'EOF'\n{json.dumps(pod)}\nEOF")
    fails(m1, 'cairnctl get a', f'several members: etcd.service, {manifest}')
    m1.sh('systemctl stop etcd')
    assert m1.sh('eval "$(cairnctl restore --show-member)"; echo "$NAME" $DATA_DIR; [ ! -e /hacked ]')[0] == f'{name} /mnt/etcd/x\n'
    m1.sh(f"sed -i 's|/data/x|/data/$(NODE)|' {manifest}")
    for command in 'get a --command-timeout=100ms', 'restore s.db':
        fails(m1, f'cairnctl {command}', 'only the kubelet can expand')
    m1.sh(f'chown nobody {manifest}')
    for command in 'get a --command-timeout=100ms', 'restore s.db':
        fails(m1, f'cairnctl {command}', 'a user other than root can change')


def test_snapshot_restore_beside_an_installed_member(t):
    site = Site(t, ())
    t.server().start().ctl('snapshot', 'save', site.shared / 's.db')
    m, warning = site[ADMIN], "not the directory of this machine's member"
    m.sh('echo CAIRN_JOIN=m1=10.0.0.1 > /etc/default/cairn')
    for tool in 'etcdctl', 'cairnutl':
        assert warning in m.sh(f'{t.bin(tool)} snapshot restore s.db --data-dir /var/lib/{tool}')[1]
    assert warning not in m.sh(f'{t.bin("etcdctl")} snapshot restore s.db --data-dir /var/lib/cairn/default/')[1]


def test_the_rescue_page(t):
    c = OwnUnits(t, t.debian_program('etcd'), ['m1'])
    (m1,), (stop, recover, restore) = c.machines, (block.text for block in operations.read('how-to/rescue.md'))
    c.wait()
    m1.sh(f'cp {t.bin("cairnutl")} /usr/local/bin; cairnctl put a 1\n{stop}\ntruncate -s 8192 /var/lib/etcd/member/snap/db\n{recover}')
    paste(plan(m1, restore.strip().removeprefix('cairnctl restore'), r'yes\nyes\n')[0], c.machines)
    assert c.wait() and c.json('get a')['count'] == 1


def test_mistakes_and_unusual_units(t):
    c = OwnUnits(t, t.bin('cairn'), ['m1'])
    (m1,), unit, wal = c.machines, '/etc/systemd/system/etcd.service', '/var/lib/etcd/member/wal'
    c.wait()
    m1.sh(f'cairnctl snapshot save s.db; cp {unit} unit; printf "[Unit]\nRequires=etcd.service\n[Service]\nExecStart=sleep 600" '
          '> /etc/systemd/system/api.service; systemctl start api')
    (prepare, replace, start), unused = plan(m1, 's.db')[0], plan(m1, 's.db')[0]
    reset = f'rm {unit}; cp unit {unit}; systemctl daemon-reload'
    for change, text, undo in ((f'mount --bind {wal} {wal}', 'mount point', f'umount {wal}'), (f'chown nobody {unit}', 'other than root', reset),
                               (f'echo BindPaths=/mnt:/var/lib/etcd >> {unit}', 'BindPaths', reset)):
        fails(m1, f'{change}; systemctl daemon-reload\n{prepare}', text)
        m1.sh(undo)
    m1.sh(prepare)
    fails(m1, f'sed -i s,/var/lib/etcd,/mnt, {unit}; systemctl daemon-reload\n{replace}', 'has changed since phase 1')
    m1.sh(f'{reset}\n{replace}')
    fails(m1, f'mv /var/lib/etcd/member /var/lib\n{start}', 'the restored data is gone')
    m1.sh(f'mv /var/lib/member /var/lib/etcd\n{start}')
    c.wait()
    m1.sh('systemctl is-active api')
    fails(m1, unused[0], 'another restore has used this revision')
