#!/usr/bin/env python3
"""Runs every command block of docs/operations.md unchanged on simulated machines (test/lib/machines.py), so that
outdated documentation fails. Only systemctl is emulated. The migration sections need real etcd and are run by
test/interop/operations_test.py.
"""
import pathlib
import re
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / 'lib'))
import operations  # noqa: E402
from cairn_test import main, until  # noqa: E402
from machines import Failed  # noqa: E402
from operations import Run  # noqa: E402

# Maps each section heading to the test that runs it.
SECTIONS = {
    'Operations': 'every test', 'Install': 'every test', 'Certificates': 'every test', 'The first start': 'every test',
    'Authentication': 'test_authentication',
    'Renewing certificates': 'test_renewing_certificates',
    'Day to day': 'test_day_to_day', 'Space': 'test_day_to_day', 'Who costs what': 'test_day_to_day',
    'Before you stop anything, save': 'test_day_to_day', 'Upgrade Cairn itself': 'test_day_to_day',
    'Add one': 'test_membership_changes', 'Remove one': 'test_membership_changes',
    "Change a member's peer address": 'test_membership_changes',
    'Losing a member': 'test_losing_a_member', 'Losing the quorum': 'test_losing_the_quorum',
    'Quorum lost, disks there': 'test_recovery_from_a_surviving_disk',
    'Kubernetes: kubeadm and static pods': 'test_static_pod',
    'Backup and restore': 'test_backup_and_restore',
    'A backup that runs by itself': 'test_continuous_backup',
    'Migration from etcd': 'interop', 'Back to etcd': 'interop', 'Finish the upgrade': 'interop',
    'One version down again': 'interop',
}


def version():
    return re.search(r"version: '(\S+)'", (operations.ROOT / 'meson.build').read_text())[1]


def test_every_section_is_known(t):
    documented = {b.section for b in operations.read_old_page()}
    assert documented == set(SECTIONS), f'sections with commands: {sorted(documented)}, known: {sorted(SECTIONS)}'
    for test in set(SECTIONS.values()) - {'every test', 'interop'}:
        assert test in globals(), test


def test_day_to_day(t):
    r = Run(t)
    r.start_all()
    save, move = r.section('Before you stop anything, save', 2)
    r.run(save)
    r.run(move)
    assert 'before.db' in r.admin('ls')[0]
    status, = r.section('Day to day', 1)
    out = r.run(status)
    assert out.count('is healthy') == 3 and out.count('│ started │') == 3, out
    costs, = r.section('Who costs what', 1)
    assert r.run(costs).strip() != ''
    leader = r.admin('ETCDCTL_ENDPOINTS=https://10.0.0.2:2379 cairnctl endpoint status -w json')[0]
    ident = leader[leader.index('"member_id":') + 12:].split(',')[0]
    assert f'"leader":{ident},' in leader, leader
    upgrade, after = r.section('Upgrade Cairn itself', 2)
    r.run(upgrade, on=['m2'], cwd=str(operations.ROOT))
    r.wait_healthy()
    r.run(after)
    # Exceed the quota so that writes are rejected, then recover.
    space, = r.section('Space', 1)
    for name in r.members:
        r.at(name, 'echo ETCD_QUOTA_BACKEND_BYTES=2000000 >> /etc/default/cairn; systemctl restart cairn')
    full = r.admin('for i in $(seq 100); do head -c 40000 /dev/zero | tr "\\0" x | cairnctl put big; done', ok=False)
    assert full[2] != 0 and 'mvcc: database space exceeded' in full[1], full
    assert 'NOSPACE' in r.admin('cairnctl alarm list')[0]
    r.run(space)
    end = time.monotonic() + operations.HANG_S
    while r.admin('cairnctl alarm list')[0].strip() != '':
        assert time.monotonic() < end, 'the alarm was not cleared'
        time.sleep(0.5)
    r.admin('cairnctl put small 1')
    r.assert_equal()


def test_authentication(t):
    r = Run(t)
    r.start_all()
    enable, application = r.section('Authentication', 2)
    r.run(enable)
    r.run(application)
    assert 'Authentication Status: true' in r.admin('cairnctl auth status')[0]
    r.admin('cairnctl snapshot save backup.db && cairnctl --user "root:$(cat root.password)" user list')
    r.admin('cairnctl --user "app:$(cat app.password)" put /app/a 1')
    assert 'permission denied' in r.admin('cairnctl --user "app:$(cat app.password)" get /registry/one', ok=False)[1]
    r.admin('cairnctl user delete client')
    assert 'common name of the client certificate' in r.admin('cairnctl snapshot save denied.db', ok=False)[1]


def test_renewing_certificates(t):
    r = Run(t)
    r.start_all()
    renew, put, show_serial, bundle_cas, trust, new, put_new, restart, admin_trust_new, trust_new = \
        r.section('Renewing certificates', 10)

    def serial_of(name):
        return r.admin(f'openssl x509 -noout -serial -in pki/{name}.crt')[0].strip()

    def wait_for_serial(serial):
        end, seen = time.monotonic() + operations.HANG_S, ''
        while serial not in seen:
            assert time.monotonic() < end, f'{serial} is not in the output: {seen}'
            time.sleep(0.3)
            try:
                seen = r.run(show_serial)
            except Failed as e:  # s_client may exit with an error after its handshake
                seen = str(e)

    old = serial_of('m1')
    wait_for_serial(old)
    starts = [r.site[m].log().count('"starting an etcd server"') for m in r.members]
    r.run(renew)
    r.run(put, on=r.members)
    assert serial_of('m1') != old
    wait_for_serial(serial_of('m1'))
    r.wait_healthy()
    r.run(bundle_cas)
    r.run(trust)
    r.run(new)
    r.run(put_new, on=r.members)
    wait_for_serial(serial_of('m1'))
    r.wait_healthy()
    assert starts == [r.site[m].log().count('"starting an etcd server"') for m in r.members], 'a member was restarted'
    for name in r.members:
        r.run(restart, on=[name])
        r.wait_healthy()
    r.run(admin_trust_new)
    r.run(trust_new)
    r.wait_healthy()
    # The old CA is no longer trusted.
    r.admin('cd pki; openssl x509 -req -in client.csr -CA ca.crt -CAkey ca.key -CAcreateserial '
            '-extfile client.ext -out late.crt')
    end = time.monotonic() + operations.HANG_S
    while r.admin('ETCDCTL_CERT=pki/late.crt cairnctl get x', ok=False)[2] == 0:
        assert time.monotonic() < end, 'the old CA is still trusted'
        time.sleep(0.3)
    r.admin('cairnctl put after 1')
    r.assert_equal()


def add_one(r, name='m4'):
    """Runs the section "Add one" for the machine `name`, which is installed but not yet configured."""
    add, start, promote = r.section('Add one', 3)
    r.settle()
    printed = r.run(add)
    settings, _, _ = r.section('The first start', 3)
    r.run(settings, on=[name])
    lines = '\n'.join(line for line in printed.splitlines() if line.startswith('ETCD_'))
    assert lines.count('\n') == 3, printed
    r.at(name, f"cat >> /etc/default/cairn <<'EOF'\n{lines}\nEOF")
    r.run(start)
    r.run(promote)


def test_membership_changes(t):
    r = Run(t, names=('m1', 'm2', 'm3', 'm4'))
    r.members.remove('m4')
    r.start_all()
    install, = r.section('Install', 1)
    r.at('m4', install.text, cwd=str(operations.ROOT))
    _, pair, _ = r.section('Certificates', 3)
    r.run(pair, on=['m4'])
    add_one(r)
    r.wait_healthy()
    assert r.member_names() == ['m1', 'm2', 'm3', 'm4']
    assert r.at('m4', 'id -u cairn; stat -c %u /proc/$(systemctl show -P MainPID cairn)')[0].split()[0] != '0'
    r.assert_equal()
    remove, = r.section('Remove one', 1)
    r.run(remove)
    assert r.member_names() == ['m1', 'm2', 'm3']
    end = time.monotonic() + operations.HANG_S
    while r.at('m4', 'grep -q "State:.Z" /proc/$(systemctl show -P MainPID cairn)/status || '
               '[ ! -d /proc/$(systemctl show -P MainPID cairn) ]', ok=False)[2] != 0:
        assert time.monotonic() < end, 'the removed member did not stop'
        time.sleep(0.2)
    certificate, put, update, restart = r.section("Change a member's peer address", 4)
    r.at('m3', 'ip addr add 10.0.0.33/24 dev eth0')
    r.run(certificate)
    r.run(put)
    r.run(update)
    r.run(restart)
    r.wait_healthy()
    assert 'https://10.0.0.33:2380' in r.admin('cairnctl member list')[0]
    r.assert_equal()


def test_losing_a_member(t):
    r = Run(t)
    r.start_all()
    start, change, rejoin, promote = r.section('Losing a member', 4)
    r.site['m3'].kill()
    # As in etcd, a request forwarded to a dead leader is lost, so the client retries.
    r.admin('until cairnctl put /registry/two-of-three 3; do sleep 1; done')
    r.run(start)
    r.wait_healthy()
    r.assert_equal()
    r.site['m3'].kill()
    r.at('m3', 'rm -rf /var/lib/cairn')
    r.admin('until cairnctl put /registry/two-of-three 4; do sleep 1; done')
    r.at('m3', 'install -d -m 0700 -o cairn -g cairn /var/lib/cairn')
    r.settle()
    r.run(change)
    r.run(rejoin)
    r.run(promote)
    r.wait_healthy()
    assert r.member_names() == ['m1', 'm2', 'm3']
    assert 'true' not in r.admin('cairnctl member list')[0], 'still a learner'
    r.assert_equal()


def test_losing_the_quorum(t):
    r = Run(t, names=('m1', 'm2', 'm3', 'm4'))
    r.members.remove('m4')
    r.start_all()
    force, = r.section('Losing the quorum', 1)
    r.admin('cairnctl put /registry/kept 1')
    r.assert_equal()
    r.site['m2'].kill()
    r.site['m3'].kill()
    refused = r.admin('cairnctl put x 1 --command-timeout=3s', ok=False)
    assert refused[2] != 0 and ('deadline exceeded' in refused[1] or 'timed out' in refused[1]), refused
    assert r.admin('cairnctl get /registry/kept --consistency=s --print-value-only')[0] == '1\n'
    r.run(force)
    assert r.member_names() == ['m1']
    assert r.admin('cairnctl get /registry/kept --print-value-only')[0] == '1\n'
    r.at('m1', 'systemctl restart cairn')
    assert r.at('m1', 'tr "\\0" "\\n" < /proc/$(systemctl show -P MainPID cairn)/environ | grep FORCE', ok=False)[0] == ''
    # Then the others, as in "Add one".
    install, = r.section('Install', 1)
    r.at('m4', install.text, cwd=str(operations.ROOT))
    _, pair, _ = r.section('Certificates', 3)
    r.run(pair, on=['m4'])
    add_one(r)
    assert r.member_names() == ['m1', 'm4']
    assert r.admin('cairnctl get /registry/kept --print-value-only')[0] == '1\n'
    r.assert_equal()


def test_recovery_from_a_surviving_disk(t):
    r = Run(t)
    r.start_all()
    inspect, recover, move_aside, start = r.section('Quorum lost, disks there', 4)
    r.admin('for i in $(seq 20); do cairnctl put /registry/pod-$i $i; done')
    r.assert_equal()
    before = r.admin('cairnctl get /registry/ --prefix')[0]
    for name in r.members:
        r.site[name].kill()
    for name in ('m2', 'm3'):
        r.at(name, 'rm -rf /var/lib/cairn/default')
    assert 'last entry ' in r.run(inspect)
    printed = r.run(recover)
    r.run(move_aside)
    for name in r.members:
        r.at(name, printed.split(f'\non {name}:\n')[1].splitlines()[0])
    r.run(start)
    r.wait_healthy()
    assert r.admin('cairnctl get /registry/ --prefix')[0] == before
    assert r.member_names() == ['m1', 'm2', 'm3']
    r.assert_equal()


# The manifest that kubeadm 1.34 writes for m1.
MANIFEST = '''apiVersion: v1
kind: Pod
metadata:
  annotations:
    kubeadm.kubernetes.io/etcd.advertise-client-urls: https://10.0.0.1:2379
  labels:
    component: etcd
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls=https://10.0.0.1:2379
    - --cert-file=/etc/kubernetes/pki/etcd/server.crt
    - --client-cert-auth=true
    - --data-dir=/var/lib/etcd
    - --feature-gates=InitialCorruptCheck=true
    - --initial-advertise-peer-urls=https://10.0.0.1:2380
    - --initial-cluster=m1=https://10.0.0.1:2380
    - --key-file=/etc/kubernetes/pki/etcd/server.key
    - --listen-client-urls=https://127.0.0.1:2379,https://10.0.0.1:2379
    - --listen-metrics-urls=http://127.0.0.1:2381
    - --listen-peer-urls=https://10.0.0.1:2380
    - --name=m1
    - --peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt
    - --peer-client-cert-auth=true
    - --peer-key-file=/etc/kubernetes/pki/etcd/peer.key
    - --peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --snapshot-count=10000
    - --trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt
    - --watch-progress-notify-interval=5s
    image: registry.k8s.io/etcd:3.6.4-0
    imagePullPolicy: IfNotPresent
    livenessProbe:
      httpGet:
        host: 127.0.0.1
        path: /livez
        port: probe-port
    name: etcd
    volumeMounts:
    - mountPath: /var/lib/etcd
      name: etcd-data
  hostNetwork: true
  volumes:
  - hostPath:
      path: /var/lib/etcd
    name: etcd-data
'''


def test_static_pod(t):
    """There is no kubelet, so the test edits the manifest as documented and runs its command directly."""
    r = Run(t, names=('m1',))
    r.site['admin'].sh('make install PREFIX=/usr', cwd=str(operations.ROOT))
    r.at('m1', 'make install PREFIX=/usr', cwd=str(operations.ROOT))
    make, _, client = r.section('Certificates', 3)
    r.run(make)
    r.run(client)
    r.at('m1', f'''install -D pki/ca.crt /etc/kubernetes/pki/etcd/ca.crt
for pair in server peer; do
  for end in crt key; do install -m 0600 pki/m1.$end /etc/kubernetes/pki/etcd/$pair.$end; done
done
install -d /etc/kubernetes/manifests
cat > /etc/kubernetes/manifests/etcd.yaml <<'EOF'
{MANIFEST}EOF''')
    change, = r.section('Kubernetes: kubeadm and static pods', 1)
    r.run(change)
    after = r.at('m1', 'cat /etc/kubernetes/manifests/etcd.yaml')[0]
    changed = set(after.splitlines()) ^ set(MANIFEST.splitlines())
    assert changed == {'    - cairn', '    - etcd', '    image: registry.k8s.io/etcd:3.6.4-0',
                       f'    image: docker.io/library/cairn:{version()}',
                       '    securityContext: {runAsUser: 0, runAsGroup: 0}'}, changed
    command = ' '.join(re.findall(r'^    - (\S+)$', after.split('    image:')[0], re.M))
    r.at('m1', f'setsid {command} > /var/log/pod.log 2>&1 < /dev/null &')
    probe = ('import urllib.request as u; '
             'print(*(u.urlopen(f"http://127.0.0.1:2381/{p}").status for p in ("livez", "readyz")))')
    until('the probes succeed', lambda: r.at('m1', f"python3 -c '{probe}'", ok=False)[0] == '200 200\n')
    r.admin('export ETCDCTL_ENDPOINTS=https://10.0.0.1:2379; cairnctl put a 1; cairnctl get a')


def test_backup_and_restore(t):
    r = Run(t)
    r.start_all()
    save, restore, start = r.section('Backup and restore', 3)
    r.admin('for i in $(seq 20); do cairnctl put /registry/pod-$i $i; done')
    before = r.admin('cairnctl get /registry/ --prefix')[0]
    r.run(save)
    r.admin('cairnctl put /registry/after-the-backup 1')
    revision = int(r.admin('cairnctl get x -w json')[0].split('"revision":')[1].split(',')[0])
    for name in r.members:
        r.site[name].kill()
        r.at(name, 'rm -rf /var/lib/cairn/default')
    r.run(restore, on=r.members)
    r.run(start)
    r.wait_healthy()
    assert r.admin('cairnctl get /registry/ --prefix')[0] == before
    now = int(r.admin('cairnctl get x -w json')[0].split('"revision":')[1].split(',')[0])
    assert now > revision + 900_000_000, (revision, now)
    old_read = r.admin(f'cairnctl get /registry/ --prefix --rev {revision}', ok=False)
    assert old_read[2] != 0 and 'compacted' in old_read[1], old_read
    r.assert_equal()


def test_continuous_backup(t):
    r = Run(t)
    r.start_all()
    make_directory, settings, backup_ls, backup_wait, auto_restore, undelete = r.section('A backup that runs by itself', 6)
    r.run(make_directory)
    r.run(settings)
    for name in r.members:
        r.at(name, 'systemctl restart cairn')
        r.wait_healthy()
    namespace = 'cairnctl put /registry/namespaces/prod'
    r.admin(f"""for i in $(seq 20); do cairnctl put /registry/pods/prod/$i $i; done; {namespace} '{{"metadata":{{}}}}'""")
    before = r.admin('cairnctl get /registry/ --prefix')[0]
    revision = int(r.admin('cairnctl get x -w json')[0].split('"revision":')[1].split(',')[0])
    end = time.monotonic() + operations.HANG_S
    while f'revision {revision}\n' not in r.run(backup_ls):
        assert time.monotonic() < end, r.run(backup_ls)
        time.sleep(0.5)
    assert 'in the backup' in r.run(backup_wait)
    r.admin(f"""{namespace} '{{"metadata":{{"deletionTimestamp":"2026-12-19T22:44:03Z"}}}}'
                cairnctl del /registry/pods/prod/ --prefix; cairnctl del /registry/namespaces/prod; cairnctl backup wait""")
    assert '21 done' in r.run(undelete)
    assert r.admin('cairnctl get /registry/ --prefix')[0] == before
    r.run(backup_wait)
    for name in r.members:
        r.site[name].kill()
        r.at(name, 'rm -rf /var/lib/cairn/default')
    r.site.everywhere(lambda m: r.run(auto_restore, on=[m.name]), r.members)
    r.wait_healthy()
    assert r.admin('cairnctl get /registry/ --prefix')[0] == before
    now = int(r.admin('cairnctl get x -w json')[0].split('"revision":')[1].split(',')[0])
    assert now >= 2_000_000_000 > revision, (revision, now)
    r.assert_equal()


if __name__ == '__main__':
    main(globals())
