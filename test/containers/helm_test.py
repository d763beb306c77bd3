# SPDX-License-Identifier: Apache-2.0
"""Tests the Helm chart by running the commands of docs/how-to/helm.md in a Kubernetes cluster with one node.

These do not run: cert-manager (the test issues its Certificates), the Prometheus Operator (promtool evaluates the rules),
Bitnami's chart (a real etcd stands in), a real S3, and a network plugin that enforces NetworkPolicies.
"""
import json
import re
import time

import pytest

import operations
from cairn_test import ROOT
from kube_cluster import ADDRESS, KubeCluster, helm_programs
from tiny_s3 import KEYS, TinyS3

CHART = ROOT / 'contrib/helm/cairn'
UPGRADE = 'helm upgrade cairn contrib/helm/cairn -f values.yaml'
MEMBER_PODS = '-l app.kubernetes.io/component=member'
PKI_CLIENT = '--endpoints=https://cairn.default.svc:2379 --cacert=pki/member/ca.crt --cert=pki/admin.pem --key=pki/admin.pem'
LOAD = '''touch acknowledged failed; rm -f stop
setsid bash -c 'for i in {1..100000}; do
  [ ! -e stop ] || break
  key=load/$(date +%%s%%N)
  if cairnctl %s put $key v; then echo $key >> acknowledged; else echo $key >> failed; fi
  sleep 0.05
done; rm stop' > load.log 2>&1 &'''


def blocks(heading):
    return [b.text for b in operations.read('how-to/helm.md') if b.section == heading]


class Release:
    """The release `cairn`, and a client that writes through its Service."""

    def __init__(self, t, client=PKI_CLIENT, **values):
        self.k, self.client, self.values = KubeCluster(t), client, {}
        self.node = self.k.node
        self.set(antiAffinity='preferred', resources={'requests': {'memory': '64Mi'}}, **values)

    def sh(self, text, ok=True):
        out, err, rc = self.node.sh(text, ok=False)
        assert (rc == 0) == ok, f'{text}\n{out}{err}\n{self.state()}'
        return out + err

    def state(self):
        return self.node.sh('kubectl get pods,pvc; kubectl get events | tail; tail -n 8 /var/log/pods/*/*/*.log | cut -c 1-600', ok=False)[0]

    def set(self, **values):
        self.values |= values
        self.node.write('/srv/values.yaml', json.dumps(self.values))

    def add_backup(self):
        with self.k.inside():
            s3 = TinyS3(self.k.t, host=ADDRESS)
        self.sh('kubectl create secret generic s3 ' + ' '.join(f'--from-literal={k}={v}' for k, v in KEYS.items()))
        self.set(backup={'to': s3.url, 'credentialsSecret': 's3'}, settings={'CAIRN_BACKUP_INTERVAL': '1s'})

    def members(self):
        """Returns {name: ID} of the voters, or {} if the cluster does not respond."""
        out, _, rc = self.node.sh(f'cairnctl {self.client} member list -w json', ok=False)
        return {m.get('name'): m['ID'] for m in json.loads(out)['members'] if not m.get('isLearner')} if rc == 0 else {}

    def wait_healthy(self, size):
        self.node.until(f'{size} voters', lambda: len(self.members()) == size)
        self.node.wait_for(f'kubectl rollout status statefulset/cairn --timeout=5s && cairnctl {self.client} endpoint health --cluster')

    def lines(self, name):
        return (self.k.site.shared / name).read_text().split()

    def start_load(self):
        self.sh(LOAD % self.client)

    def stop_load(self):
        self.sh('touch stop')
        self.node.wait_for('[ ! -e stop ]')

    def check(self, step, size, has_load=True):
        """Checks that every member has every acknowledged write."""
        self.wait_healthy(size)
        goal = len(self.lines('acknowledged')) + 20 * has_load
        self.node.until('writes succeed', lambda: len(self.lines('acknowledged')) >= goal)
        acknowledged = set(self.lines('acknowledged'))
        assert acknowledged and sorted(self.members()) == [f'cairn-{i}' for i in range(size)]
        for i in range(size):
            assert not acknowledged - set(self.sh(f'kubectl exec cairn-{i} -- cairnctl get load/ --prefix --keys-only').split())
        print(f'{step}: {size} members, each with all {len(acknowledged)} acknowledged writes; {len(self.lines("failed"))} failed so far', flush=True)

    def lose_volumes(self, *numbers):
        claims, pods = (' '.join(f'{prefix}cairn-{i}' for i in numbers) for prefix in ('data-', ''))
        # kubectl may wait forever for several pods that are created again: kubernetes/kubernetes#135562.
        self.sh(f'kubectl delete pvc {claims} --wait=false; kubectl delete pod {pods} --wait=false')

    def restore(self, command, rejoining=()):
        """Runs one of the page's commands, and its `rejoin` in these pods. No container may restart."""
        def containers():
            return self.sh(f'kubectl get pods {MEMBER_PODS} -o jsonpath={{..containerID}}')

        before, output = containers(), self.k.site.shared / 'restore.out'
        self.sh(f': > restore.out; (echo yes | {command.strip()} && echo exit 0 || echo exit 1) > restore.out 2>&1 &')
        for pod in rejoining:
            found = self.node.until('the ID', lambda: re.search(r'cairnctl rejoin (\w+)\n|^exit', output.read_text(), re.M))
            assert found[1], found.string
            self.sh(blocks('Recover')[-1].replace('cairn-1', pod).replace('ID', found[1]))
        self.node.wait_for('grep -q ^exit restore.out')
        print(f'$ {command.strip()}\n{output.read_text()}kubectl exec: {1 + len(rejoining)} times', flush=True)
        assert output.read_text().endswith('exit 0\n') and containers() == before

    def wait_for_log(self, pod, text):
        self.node.wait_for(f'grep -q "{text}" <(kubectl logs {pod})')


def template(t, *args, release='db', ok=True):
    out, err, rc = t.run([helm_programs(t) / 'helm', 'template', release, CHART, *args], ok=False)
    assert (rc == 0) == ok, err
    return out if ok else err


@pytest.mark.parametrize('values', ['tls.mode=pki', 'tls.mode=none', 'tls.mode=cert-manager,tls.issuer.name=ca'])
def test_lint(t, values):
    print(t.run([helm_programs(t) / 'helm', 'lint', '--strict', CHART, '--set', values])[0])


def test_invalid_values_are_rejected(t):
    for values, error in [('replicas=4', 'replicas'), ('replicas=0', 'replicas'), ('replicas=5,replicaCount=3', 'differ'),
                          ('auth.rbac.create=true', 'authentication'), ('auth.rbac.allowNoneAuthentication=false', 'authentication'),
                          ('auth.client.secureTransport=true', 'client'), ('tls.mode=none,peer.secureTransport=true', 'need TLS'),
                          ('tls.mode=none,tls.secret=x', 'need TLS'), ('tls.mode=none,auth.tls.existingSecret=x', 'need TLS'),
                          ('autoCompactionMode=revision', 'never compact'), ('networkPolicy.clients[0].podSelector.a=b', 'matchLabels'),
                          ('networkPolicy.monitoring[0].ipBlock.cidr=10.0.0.0/8', 'lock out'),
                          ('service.port=80', 'port'), ('image.repository=milvusdb/etcd', "to Cairn's"),
                          ('tls.mode=off', 'mode'), ('tls.mode=cert-manager', 'Set tls.issuer.name'),
                          ('storage.generation=null', 'generation'), ('backup.restore=lastest', 'restore'),
                          ('tls.mode=null', 'mode'), ('settings.CAIRN_JOIN=a', 'sets CAIRN_JOIN itself')]:
        assert error in template(t, '--set', values, ok=False)
    for name in ('1db', 'my.db', 'x' * 47):
        assert 'Choose a release name' in template(t, release=name, ok=False)


def test_values_take_effect(t):
    for values, text in [('settings.ETCD_AUTO_COMPACTION_MODE=periodic', '"1h"'), ('autoCompactionRetention=null', '"1h"'),
                         ('global.defaultStorageClass=fast', 'storageClassName: "fast"'), ('persistence.storageClass=-', 'storageClassName: ""'),
                         ('podSecurityContext.seccompProfile.type=Localhost', 'type: Localhost')]:
        assert text in template(t, '--set', values)
    assert 'cairn-bootstrap' in template(t, '--set', 'backup.restore=refuse')
    assert not re.search('RESTORE|cairn-bootstrap', template(t, '--set', 'backup.to=s3://b,backup.restore=latest'))
    assert 'COMPACTION' not in template(t, '--set', 'autoCompactionRetention=')


def test_alerts_cover_one_release_and_its_missing_pods(t):
    text = template(t, '--api-versions=monitoring.coreos.com/v1', '--show-only=templates/monitoring.yaml')
    (t.dir / 'rules.yml').write_text(re.search(r'^  groups:\n(  .*\n)+', text, re.M)[0])
    own, other = 'job="cairn/default/db-cairn"', 'job="cairn/other/db-cairn"'
    series = {f'up{{{own},instance="0"}}': 1, f'etcd_server_has_leader{{{own}}}': 0, f'cairn_disk_stalled_seconds{{{other}}}': 9,
              f'up{{{other},instance="0"}}': 1, f'up{{{other},instance="1"}}': 1}
    firing = [{'labels': f'{{alertname="{name}",{own}}}', 'value': 1} for name in ('etcdMembersDown', 'etcdInsufficientMembers', 'etcdNoLeader')]
    (t.dir / 'test.yml').write_text(json.dumps({'rule_files': ['rules.yml'], 'tests': [{
        'interval': '1m', 'input_series': [{'series': name, 'values': f'{value}+0x20'} for name, value in series.items()],
        'promql_expr_test': [{'expr': 'count by (alertname, job) (ALERTS{alertstate="firing"})', 'eval_time': '15m', 'exp_samples': firing}]}]}))
    t.run([t.bin('debian-promtool'), 'test', 'rules', t.dir / 'test.yml'])


def test_install_replace_restart_and_scale(t):
    r = Release(t)
    for kind in ('ServiceMonitor', 'PrometheusRule'):
        r.k.define_resource('monitoring.coreos.com', kind)
    r.add_backup()
    r.sh('\n'.join(blocks('Install')))
    r.sh('kubectl get servicemonitor/cairn prometheusrule/cairn pdb/cairn')
    r.start_load()
    r.check('bootstrap', 3)

    before = r.members()
    r.sh(*blocks('Replace a volume'))
    r.node.until('cairn-1 has a new ID', lambda: r.members().get('cairn-1') not in (None, before['cairn-1']))
    r.check('deleted volume', 3)

    before, pods = r.members(), {p['metadata']['uid'] for p in r.k.get(f'pods {MEMBER_PODS}')['items']}
    r.set(podAnnotations={'restart': '1'})
    r.sh(*blocks('Change settings or the version'))
    r.check('rolling restart', 3)
    assert r.members() == before and not pods & {p['metadata']['uid'] for p in r.k.get(f'pods {MEMBER_PODS}')['items']}

    r.sh(f'kubectl scale statefulset cairn --replicas=2; {UPGRADE} --force-conflicts --wait')
    r.wait_healthy(3)
    r.set(replicas=5)
    r.sh(f'{UPGRADE} --wait')
    r.check('scaled up', 5)

    r.set(replicas=3)
    for command, job in [(UPGRADE, 'upgrade'), ('helm rollback cairn 1', 'rollback')]:
        r.sh(command, ok=False)
        assert 'cairnctl member remove cairn-4' in r.sh(f'kubectl logs job/cairn-{job}')
        assert r.k.get('statefulset cairn')['spec']['replicas'] == 5
    r.sh(*blocks('After a refused rollback'))
    assert 'lose contact' in r.sh(f'{UPGRADE} --set tls.mode=none', ok=False)
    r.sh('\n'.join(blocks('Scale down')))
    r.check('scaled down', 3)
    r.stop_load()
    print(r.sh('kubectl exec cairn-0 -- cairnctl doctor'))


def assert_no_member_responds(r, command, job):
    r.sh(command, ok=False)
    assert 'cannot be checked' in r.sh(f'kubectl logs job/cairn-{job}')
    r.sh(*blocks('After a refused rollback'))


def test_disasters(t):
    r = Release(t)
    r.add_backup()
    r.sh('\n'.join(blocks('Install')))
    r.start_load()
    r.check('bootstrap', 3)
    r.stop_load()

    r.sh('kubectl exec cairn-0 -- cairnctl backup wait; helm uninstall cairn --wait')
    assert 'belongs to a larger cluster' in r.sh('helm install cairn contrib/helm/cairn -f values.yaml --set replicas=1', ok=False)
    r.sh('kubectl delete pvc --all')
    assert 'backup.restore was removed' in r.sh('helm install cairn contrib/helm/cairn -f values.yaml --set backup.restore=latest')
    for i in range(3):
        r.wait_for_log(f'cairn-{i}', 'cairnctl restore --to latest')
    r.restore(blocks('Recover')[3])
    r.check('new installation from the backup', 3, has_load=False)

    r.lose_volumes(1, 2)
    r.wait_for_log('cairn-1', 'the cluster has no leader')
    r.wait_for_log('cairn-2', 'the cluster has no leader')
    r.restore(blocks('Recover')[2])
    r.start_load()
    r.check('recovered from one volume', 3)
    r.stop_load()

    # A new generation gives every pod an empty directory.
    r.set(storage={'generation': 2})
    r.sh(f'kubectl exec cairn-0 -- cairnctl backup wait; {UPGRADE}; kubectl delete pod {MEMBER_PODS} --wait=false')
    for i in range(3):
        r.wait_for_log(f'cairn-{i}', 'contains a backup up to')
    assert_no_member_responds(r, f'{UPGRADE} --set replicas=1', 'upgrade')
    assert_no_member_responds(r, 'helm rollback cairn 2', 'rollback')
    r.restore(blocks('Recover')[3])
    r.check('total loss', 3, has_load=False)
    r.sh(f'{UPGRADE} --wait')
    assert 'Set storage.generation to 2' in r.sh(f'{UPGRADE} --set storage.generation=1', ok=False)
    r.sh('helm rollback cairn 1 --timeout=15s', ok=False)
    assert 'CreateContainerConfigError' in r.sh('kubectl get pods')
    r.sh(*blocks('After a refused rollback'))

    r.sh('kubectl exec cairn-0 -- cairnctl backup wait')
    old_pods = {pod['metadata']['uid'] for pod in r.k.get(f'pods {MEMBER_PODS}')['items']}
    r.lose_volumes(0, 1, 2)
    r.node.until('new pods', lambda: not old_pods & {pod['metadata']['uid'] for pod in r.k.get(f'pods {MEMBER_PODS}')['items']})
    for i in range(3):
        r.wait_for_log(f'cairn-{i}', 'cairnctl restore --to latest')
    r.restore(blocks('Recover')[3])
    r.check('all volumes lost', 3, has_load=False)


def with_writes(t, size):
    r = Release(t, replicas=size)
    r.add_backup()
    r.sh('\n'.join(blocks('Install')))
    r.start_load()
    r.check('bootstrap', size)
    r.stop_load()
    return r


def test_restore_a_snapshot_and_a_point_in_time(t):
    r, others = with_writes(t, 3), ('cairn-1', 'cairn-2')
    accident = f'cairnctl {r.client} del load/ --prefix; cairnctl {r.client} backup wait'
    r.sh(f'cairnctl {r.client} snapshot save snapshot.db; {accident}')
    r.restore(blocks('Recover')[0], others)
    r.check('snapshot', 3, has_load=False)

    time.sleep(4)
    before = time.time()
    time.sleep(8)
    r.sh(accident)
    r.restore(blocks('Recover')[1].replace('-10m', f'-{time.time() - before:.0f}s'), others)
    r.check('point in time', 3, has_load=False)


def test_restore_a_corrupt_single_replica(t):
    r = with_writes(t, 1)
    r.sh('kubectl exec cairn-0 -- cairnctl backup wait; kubectl scale statefulset cairn --replicas=0')
    r.node.wait_for('! kubectl get pod cairn-0')
    volume = r.k.get(f'pv {r.k.get("pvc data-cairn-0")["spec"]["volumeName"]}')['spec']
    r.sh(f'truncate -s 8192 {(volume.get("local") or volume["hostPath"])["path"]}/1/member/snap/db; kubectl scale statefulset cairn --replicas=1')
    r.wait_for_log('cairn-0', 'waits for a repair or a restore')
    r.restore(blocks('Recover')[3])
    r.check('corrupt single replica', 1, has_load=False)


def issue_certificates(r):
    """Does the work of cert-manager with a CA issuer."""
    new_key = 'openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
    r.sh(f'{new_key} -subj /CN=ca -keyout ca.key -out ca.crt')
    for spec in (item['spec'] for item in r.k.get('certificates')['items']):
        name = spec['secretName']
        hosts = ','.join([f'DNS:{host}' for host in spec.get('dnsNames', [])] + [f'IP:{ip}' for ip in spec.get('ipAddresses', [])])
        usages = ','.join(usage.replace(' auth', 'Auth') for usage in spec['usages'] if usage.endswith(' auth'))
        r.sh(f'''{new_key} -CA ca.crt -CAkey ca.key -subj /CN={spec["commonName"]} -keyout {name}.key -out {name}.crt \\
  -addext basicConstraints=CA:FALSE -addext extendedKeyUsage={usages} {f"-addext 'subjectAltName={hosts}'" if hosts else ""}
kubectl create secret generic {name} --from-file=ca.crt --from-file=tls.crt={name}.crt --from-file=tls.key={name}.key''')


def test_cert_manager_and_reinstallation(t):
    r = Release(t, '--endpoints=https://cairn:2379 --cacert=ca.crt --cert=cairn-admin-tls.crt --key=cairn-admin-tls.key',
                tls={'mode': 'cert-manager', 'issuer': {'name': 'ca'}, 'extraHosts': ['db.example.com', '192.0.2.1']})
    r.k.define_resource('cert-manager.io', 'Certificate')
    install = 'helm install cairn contrib/helm/cairn -f values.yaml'
    r.sh(install)
    issue_certificates(r)
    r.wait_healthy(3)
    r.start_load()
    r.lose_volumes(2)
    r.check('cert-manager, deleted volume', 3)
    r.stop_load()

    r.sh('helm uninstall cairn --wait')
    assert 'lose contact' in r.sh(f'{install} --set tls.mode=none', ok=False)
    assert 'creates no new cluster' in r.sh(f'{install} --wait') and not r.k.get('jobs')['items']
    r.check('reinstalled', 3, has_load=False)


def test_a_subchart_added_by_an_upgrade_bootstraps(t):
    r = Release(t)
    r.node.write('/srv/app/Chart.yaml', json.dumps({'apiVersion': 'v2', 'name': 'app', 'version': '1.0.0'}))
    r.sh('helm install app ./app; mkdir app/charts; cp -rL contrib/helm/cairn app/charts')
    r.sh('helm upgrade app ./app --wait --set cairn.tls.mode=none,cairn.replicas=1,cairn.settings.CAIRN_COMPATIBILITY_VERSION=3.5')
    assert '"version":"3.5.' in r.sh('kubectl exec app-cairn-0 -- cairnctl endpoint status -w json')


# For each parent chart, the kinds of values that it sets, and the address that it derives.
PARENTS = {
    'apisix': ('service.port=2379 prefix=/a timeout=30 auth.rbac.create=false auth.tls.enabled=false containerSecurityContext.enabled=false',
               'apisix-etcd.default.svc.cluster.local'),
    'milvus': ('name=etcd pdb.create=false service.peerPort=2380 auth.token.enabled=false persistence.size=1Gi livenessProbe.enabled=true '
               'autoCompactionMode=revision autoCompactionRetention=1000', 'milvus-etcd-0.milvus-etcd-headless.default.svc.cluster.local'),
    'mayastor': ('localpvScConfig.enabled=true client.secureTransport=false auth.rbac.allowNoneAuthentication=true volumePermissions.enabled=true '
                 'podAntiAffinityPreset=hard extraEnvVars[0].name=ETCD_LOG_LEVEL extraEnvVars[0].value=warn', 'mayastor-etcd')}


def test_as_the_subchart_etcd(t):
    r = Release(t)
    r.node.write('/srv/app/Chart.yaml', json.dumps({'apiVersion': 'v2', 'name': 'app', 'version': '1.0.0',
                                                    'dependencies': [{'name': 'cairn', 'alias': 'etcd', 'version': '*'}]}))
    page = (ROOT / 'docs/how-to/helm.md').read_text()
    r.node.write('/srv/app/values.yaml', re.search(r'^etcd:\n(  .*\n)+', page, re.M)[0].replace('registry.example.com', '""'))
    r.sh('mkdir app/charts; cp -rL contrib/helm/cairn app/charts')
    for name, (values, host) in PARENTS.items():
        values = ','.join(f'etcd.{v}' for v in [*values.split(), 'replicaCount=1', 'resources.limits.memory=256Mi'])
        r.sh(f"helm install {name} ./app --wait --set '{values}'")
        r.node.wait_for(f'cairnctl --endpoints={host}:2379 put a 1')
        assert all(rule['from'] for rule in r.k.get(f'networkpolicy {name}-etcd')['spec']['ingress'])


def test_installation_without_cairnctl(t):
    r = Release(t, extraVolumes=[{'name': 'more', 'emptyDir': {}}], extraVolumeMounts=[{'name': 'more', 'mountPath': '/more'}],
                affinity={'podAntiAffinity': {}})
    r.sh(*blocks('Create the Secrets without cairnctl'))
    r.sh(blocks('Install')[1])
    r.sh('kubectl exec cairn-0 -- cairnctl snapshot save /more/a.db')
    assert {'name': 'ETCD_AUTO_COMPACTION_RETENTION', 'value': '1h'} in r.k.get('pod cairn-0')['spec']['containers'][0]['env']
    assert 'image: "mirror.example.com/cairn:' in template(t, '--set=global.imageRegistry=mirror.example.com')


def test_required_anti_affinity_puts_one_member_on_a_node(t):
    r = Release(t, tls={'mode': 'none'})
    r.sh('helm install cairn contrib/helm/cairn')

    def reasons():
        return [c.get('message', '') for p in r.k.get(f'pods {MEMBER_PODS}')['items'] for c in p['status'].get('conditions', [])]
    r.node.until('two pods are pending', lambda: sum('anti-affinity' in text for text in reasons()) == 2)


def test_move_from_etcd_with_a_password(t):
    r = Release(t, '--endpoints=http://cairn:2379 --user=root:secret', tls={'mode': 'none'}, rootPasswordSecret='cairn-root')
    r.sh(f'''setsid {t.reference("3.5")["etcd"]} --listen-client-urls=http://{ADDRESS}:2379 --advertise-client-urls=http://etcd:2379 > etcd.log 2>&1 &
kubectl create secret generic etcd --from-literal=etcd-root-password=secret''')
    r.k.apply({'apiVersion': 'v1', 'kind': 'Service', 'metadata': {'name': 'etcd'}, 'spec': {'ports': [{'port': 2379}]}},
              {'apiVersion': 'v1', 'kind': 'Endpoints', 'metadata': {'name': 'etcd'},
               'subsets': [{'addresses': [{'ip': ADDRESS}], 'ports': [{'port': 2379}]}]})
    r.add_backup()
    old = 'cairnctl --endpoints=http://etcd:2379'
    r.node.wait_for(f'{old} put load/old v')
    r.sh(f'echo load/old > acknowledged; {old} user add root:secret; {old} user grant-role root root; {old} auth enable')
    for block in blocks("Move from Bitnami's chart"):
        r.sh(block)
    r.start_load()
    r.check('moved from etcd 3.5', 3)
    r.stop_load()
    r.sh('cairnctl --endpoints=http://cairn:2379 get load/old', ok=False)
    r.sh(f'{UPGRADE} --set replicas=1', ok=False)
    assert 'member remove cairn-2' in r.sh('kubectl logs job/cairn-upgrade')
