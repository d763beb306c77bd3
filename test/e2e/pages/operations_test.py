"""Runs the command blocks of docs/get-started and docs/how-to unchanged on simulated machines (test/lib/machines.py),
so that outdated documentation fails. Only systemctl is emulated.

recovery_docs_test.py runs the pages on backups, recovery and membership. test/interop/migration_docs_test.py runs the pages that need real
etcd.
"""
import re
import runpy
import time

import pytest

import image
import operations
from cairn_test import until
from machines import Failed
from operations import BUILT_IN, ETCD_COMMANDS, INSTALL, OWN, OWN_CLUSTER, Run, both_setups, covers, not_run

not_run('how-to/tracing.md', 'Verify', 'needs a collector; test/e2e/server/tracing_test.py sends such a request')
not_run(INSTALL, 'Install Debian packages', 'test/package/deb_test.py builds and installs the packages')
not_run('how-to/containers.md', 'Steps', 'needs a container runtime', count=3)
not_run('how-to/containers.md', 'Run three members with Compose', 'test/e2e/server/compose_test.py runs it without containers')
for section, blocks in {'Install': 2, 'Change settings or the version': 1, 'Replace a volume': 1, 'Scale down': 2, 'Recover': 5,
                        'After a refused rollback': 1, "Move from Bitnami's chart": 3}.items():
    not_run('how-to/helm.md', section, 'test/containers/helm_test.py runs it in Kubernetes', count=blocks)
not_run('how-to/helm.md', 'Create the Secrets without cairnctl', 'test/containers/helm_test.py runs it in Kubernetes')
not_run('how-to/rescue.md', 'Steps', 'test/e2e/restore/restore_plan_test.py runs it with etcd', count=3)
not_run('how-to/kubeadm.md', 'Migrate the static pods', 'test/containers/kubeadm_test.py runs it with containerd')
not_run('how-to/replace-etcd-image.md', 'Build the images', 'test/containers and test/package build them')
not_run('how-to/replace-etcd-image.md', 'Push the images to a registry', 'test/containers/push_test.py pushes them')
not_run('how-to/replace-etcd-image.md', 'Replace the image', 'needs a container runtime', count=3)


def in_background(r, block):
    """Runs a block whose command stays in the foreground, as if in another terminal."""
    r.run(block._replace(text=f'(\n{block.text}\n) > /var/log/block-{block.number}.log 2>&1 &'))


def run_until_success(r, block):
    """Repeats a block that depends on a process in the background. Returns its stdout."""
    end = time.monotonic() + operations.HANG_S
    while True:
        try:
            return r.run(block)
        except Failed:
            if time.monotonic() > end:
                raise
            time.sleep(0.2)


def test_every_block_is_tested(t):
    for path in (operations.ROOT / 'test').rglob('*_test.py'):
        if re.search(r'^(import|from) operations\b', path.read_text(), re.M):
            runpy.run_path(str(path))  # registers its covers() and not_run()
    problems = operations.untested()
    assert not problems, '\n'.join(problems)


def maintenance(r):
    status, save, move, stop, start, verify = r.blocks('how-to/maintenance.md', 6)
    r.run(status)
    r.run(save)
    assert 'before.db' in r.admin('ls')[0]
    r.run(move)
    leader = r.admin('ETCDCTL_ENDPOINTS=https://10.0.0.2:2379 cairnctl endpoint status -w json')[0]
    ident = leader[leader.index('"member_id":') + 12:].split(',')[0]
    assert f'"leader":{ident},' in leader, leader
    r.run(stop)
    r.run(start)
    assert r.run(verify).count('is healthy') == 3


def expensive_clients(r):
    top, by_requests = r.blocks('how-to/find-expensive-clients.md', 2)
    r.admin('(for i in $(seq 1000); do [ -e stop-load ] && break; cairnctl get /registry/one; sleep 0.1; done) '
            '> /dev/null 2>&1 &')
    for block in (top, by_requests):
        until('top shows the client and its requests',
              lambda: re.search(r'KV/Range.*CLIENT\n[^\n]* 10\.0\.0\.100 \((client|root)\)\n', r.run(block), re.S))
    r.admin('touch stop-load')


def configuration_file(r):
    *create, verify = r.blocks('how-to/configure-cairnctl.md', 3)
    r.run_all(create)
    assert r.run(verify).count('is healthy') == 3
    r.admin('rm /etc/cairn/cairnctl.yaml')


def monitoring(r):
    enable, verify = r.blocks('how-to/monitoring.md', 2)
    r.run(enable)
    assert run_until_success(r, verify).endswith('etcd_server_has_leader 1\n')
    doctor, extensive, stages = r.blocks('how-to/hardware-and-tuning.md', 3)
    run_until_success(r, doctor)
    r.run(extensive)
    r.admin('cairnctl --endpoints=https://10.0.0.1:2379 put a 1')
    assert set(re.findall(r'stage="(\w+)"', r.run(stages))) == {'queue', 'log', 'peers', 'apply', 'answer'}


def audit_log(r):
    enable, put, find = r.blocks('how-to/audit-log.md', 3)
    r.run(enable)
    r.run(put)
    assert f'"certificate":"{"root" if r.setup == BUILT_IN else "client"}"' in run_until_success(r, find)


def proxies(r):
    gateway, health, *certificate, proxy, put = r.blocks('how-to/proxy.md', 6)
    in_background(r, gateway)
    assert 'is healthy' in run_until_success(r, health)
    r.run_all(certificate)
    in_background(r, proxy)
    run_until_success(r, put)
    assert r.admin('cairnctl get /proxy-test --print-value-only')[0] == '1\n'


def quota(r):
    usage, raise_quota, compact, verify, auto_compaction, defrag = r.blocks('how-to/quota.md', 6)
    for name in r.members:
        r.at(name, 'echo ETCD_QUOTA_BACKEND_BYTES=2000000 >> /etc/default/cairn; systemctl restart cairn')
    full = r.admin('for i in $(seq 100); do head -c 130000 /dev/zero | tr "\\0" x | cairnctl put big; done', ok=False)
    assert full[2] != 0 and 'mvcc: database space exceeded' in full[1], full
    assert 'NOSPACE' in r.admin('cairnctl alarm list')[0]
    assert ' of 2.0 MB used' in r.run(usage._replace(text=f'! {usage.text}'))  # doctor fails during the alarm
    for name in r.members:
        r.run(raise_quota, on=[name])
    until('the alarm is cleared', lambda: r.admin('sleep 0.5; cairnctl alarm list')[0].strip() == '')
    r.admin('cairnctl put small 1')
    r.run(compact)
    assert 'compacted' in r.admin('cairnctl get small --rev 2', ok=False)[1]
    r.run(verify)
    r.run(defrag)
    r.run(auto_compaction)


@pytest.mark.nightly
@both_setups
@covers(INSTALL, ('how-to/upgrade.md', 'Upgrade Cairn'),
        *(f'how-to/{page}.md' for page in ('maintenance', 'find-expensive-clients', 'monitoring', 'hardware-and-tuning',
                                           'audit-log', 'proxy', 'quota', 'configure-cairnctl')))
def test_day_to_day(t, setup):
    """These pages share one cluster, because setting it up takes most of a test's CPU time."""
    r = Run(t, setup)
    r.start_all()
    for pages in (configuration_file, maintenance, expensive_clients, monitoring, audit_log, proxies, quota):
        pages(r)
        r.wait_healthy()
    upgrade, verify = r.blocks('how-to/upgrade.md', 2, 'Upgrade Cairn')
    r.run(upgrade, on=['m2'], cwd=str(operations.ROOT))
    r.wait_healthy()
    r.run(verify)
    r.assert_equal()


@pytest.mark.nightly
@both_setups
@covers('how-to/authentication.md')
def test_authentication(t, setup):
    r = Run(t, setup)
    r.start_all()
    r.enable_authentication()
    *steps, verify, password_user, disable = r.blocks('how-to/authentication.md', 10)
    out = r.run(verify)
    assert 'Authentication Status: true' in out and out.endswith('OK\nrejected, as expected\n'), out
    assert 'permission denied' in r.admin('cairnctl --cert pki/clients/app.crt --key pki/clients/app.key get /registry/one', ok=False)[1]
    r.admin('cairnctl snapshot save backup.db && cairnctl --user "root:$(cat root.password)" user list')
    assert r.run(password_user).endswith('/app/greeting\nhello\n')
    assert 'permission denied' in r.admin('cairnctl --user "alice:$(cat alice.password)" put /app/a 1', ok=False)[1]
    if setup == OWN:  # lock the admin out, and recover as the page describes
        r.admin('cairnctl user delete client')
        assert 'common name of the client certificate' in r.admin('cairnctl snapshot save denied.db', ok=False)[1]
        r.admin('export ETCDCTL_USER="root:$(cat root.password)"\n' + steps[1].text)
    r.run(disable)
    assert 'Authentication Status: false' in r.admin('cairnctl auth status')[0]


def wait_for_new_certificate(r, show):
    """Waits until m1 serves the certificate pki/m1.crt, according to the block `show`."""
    serial = r.admin('openssl x509 -noout -serial -in pki/m1.crt')[0].strip()
    end, seen = time.monotonic() + operations.HANG_S, ''
    while serial not in seen:
        assert time.monotonic() < end, f'{serial} is not in the output: {seen}'
        time.sleep(0.3)
        try:
            seen = r.run(show)
        except Failed as e:  # s_client may exit with an error after its handshake
            seen = str(e)
    return serial


@pytest.mark.nightly
@covers(OWN_CLUSTER, 'how-to/certificates.md')
def test_certificate_rotation(t):
    r = Run(t, OWN)
    r.start_all()
    show, renew, install_renewed, new_cas, trust_both, issue, install, restart, trust_new, archive, verify = \
        r.blocks('how-to/certificates.md', 11)
    old = wait_for_new_certificate(r, show)
    starts = [r.site[m].log().count('"starting an etcd server"') for m in r.members]
    r.run(renew)
    r.run(install_renewed, on=r.members)
    assert wait_for_new_certificate(r, show) != old
    r.wait_healthy()
    r.admin('cp pki/client.crt old-client.crt; cp pki/client.key old-client.key')
    r.run(new_cas)
    r.run(trust_both)
    r.run(issue)
    r.run(install, on=r.members)
    wait_for_new_certificate(r, show)
    r.wait_healthy()
    assert starts == [r.site[m].log().count('"starting an etcd server"') for m in r.members], 'a member was restarted'
    for name in r.members:
        r.run(restart, on=[name])
    old_client = 'cairnctl --cert old-client.crt --key old-client.key get x'
    r.admin(old_client)
    r.run(trust_new)
    r.run(archive)
    until('the old CA is no longer trusted', lambda: r.admin(f'sleep 0.3; {old_client}', ok=False)[2] != 0)
    run_until_success(r, verify)
    # A later renewal uses the new CAs.
    r.run(renew)
    r.run(install_renewed, on=r.members)
    wait_for_new_certificate(r, show)
    r.admin('cairnctl put after 1')
    r.assert_equal()


@pytest.mark.nightly
@covers((ETCD_COMMANDS, 'Start with discovery'), 'get-started/single-member.md')
def test_single_member_and_discovery(t):
    r = Run(t, BUILT_IN, names=('m1', 'm2', 'm3', 'm4'))
    r.install_programs()
    r.prepare_admin()
    r.run_all(operations.titled(ETCD_COMMANDS)[:2], on=[*r.members, 'm4'])
    start, put, history, health = r.blocks('get-started/single-member.md', 4)
    in_background(r, start._replace(text=f'echo $BASHPID > /run/demo.pid; exec {start.text}'))
    run_until_success(r, health)
    assert r.run(put) == 'OK\n/demo/greeting\nhello\n'
    assert r.run(history) == 'OK\nhello\n'
    r.at('m1', 'kill $(cat /run/demo.pid)')
    until('the member has stopped', lambda: r.at('m1', 'ss -Hltn')[0] == '')
    # m4 is the discovery service.
    r.at('m4', 'echo ETCD_INITIAL_CLUSTER=m4=https://10.0.0.4:2380 >> /etc/default/cairn; systemctl start cairn')
    r.run_all(r.blocks(ETCD_COMMANDS, 2, 'Start with discovery'))
    r.wait_healthy()
    assert r.member_names() == ['m1', 'm2', 'm3']
    registered = r.admin('cairnctl --endpoints=https://10.0.0.4:2379 get /_etcd/registry/my-token/members --prefix')[0]
    assert registered.count(':2380') == 3, registered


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


def run_pod(r):
    """Replaces the running pod, if any, with the command of the current manifest, as the kubelet would."""
    r.at('m1', '[ ! -e /run/pod.pid ] || kill $(cat /run/pod.pid)')
    until('the old pod has closed its ports', lambda: r.at('m1', 'ss -Hltn')[0] == '')
    manifest = r.at('m1', 'cat /etc/kubernetes/manifests/etcd.yaml')[0]
    command = ' '.join(re.findall(r'^    - (\S+)$', manifest.split('    image:')[0], re.M))
    # The lock delays the start until the previous process has exited.
    r.at('m1', f'(flock 9; exec {command}) 9> /run/pod.lock > /var/log/pod.log 2>&1 &\n'
               'echo $! > /run/pod.pid')
    probes = 'for probe in livez readyz; do curl -fsS http://127.0.0.1:2381/$probe; done'
    until('the probes succeed', lambda: r.at('m1', probes, ok=False)[2] == 0)
    return manifest


@pytest.mark.nightly
@covers('how-to/kubeadm.md')
def test_static_pod(t):
    """Runs the manifest's command directly, with Cairn as `etcd`. test/containers/kubeadm_test.py uses a kubelet."""
    r = Run(t, OWN, names=('m1',))
    r.at('m1', 'make install PREFIX=/usr', cwd=str(operations.ROOT))
    r.run(r.blocks(OWN_CLUSTER, 3, 'Create the certificates')[0])
    r.at('m1', f'''install -D pki/ca.crt /etc/kubernetes/pki/etcd/ca.crt
for pair in server peer healthcheck-client; do
  for end in crt key; do install -m 0600 pki/m1.$end /etc/kubernetes/pki/etcd/$pair.$end; done
done
install -d /etc/kubernetes/manifests
cat > /etc/kubernetes/manifests/etcd.yaml <<'EOF'
{MANIFEST}EOF''')
    variables, save, change, verify, revert = r.blocks('how-to/kubeadm.md', 5)
    run_pod(r)
    r.run(variables)
    r.at('m1', f'{variables.text}\ncairnctl put a 1')
    r.run(save._replace(text=f'{variables.text}\n{save.text}'))
    r.run(change)
    changed = set(run_pod(r).splitlines()) ^ set(MANIFEST.splitlines())
    assert changed == {'    image: registry.k8s.io/etcd:3.6.4-0', f'    image: {image.etcd_image_name("3.6")}'}, changed
    r.run(verify._replace(text=f'{variables.text}\n{verify.text}'))
    assert r.at('m1', f'{variables.text}\ncairnctl get a')[0] == 'a\n1\n'
    r.run(revert)
    assert run_pod(r) == MANIFEST
