# SPDX-License-Identifier: Apache-2.0
"""Starts the compatible images with the command lines, users and probes of common etcd deployments.

The deployments themselves do not run here. Each test reproduces the container that its deployment creates, with the
same runtime (containerd) and, for pods, a kubelet.
"""
import json

import pytest

import image
from cairn_test import ROOT
from image_files import image_files
from kube_node import ARCH, MANIFEST, images, start_nodes
from version_pin import check_built_in_pin

ADDRESS = '10.0.0.1'
TALOS_CIPHERS = ','.join(f'TLS_ECDHE_{key}_WITH_{cipher}' for key in ('ECDSA', 'RSA')
                         for cipher in ('AES_128_GCM_SHA256', 'AES_256_GCM_SHA384', 'CHACHA20_POLY1305'))
HARDENED = {'readOnlyRootFilesystem': True, 'allowPrivilegeEscalation': False, 'capabilities': {'drop': ['ALL']},
            'seccompProfile': {'type': 'RuntimeDefault'}}


def node_with(t, minor):
    site, (node,) = start_nodes(t, ['m1'])
    node.load(image.archive_path(site.shared, ARCH, minor).name)
    return node


def make_certificates(node, directory, uid):
    """Returns the client flags for the new certificates."""
    node.sh(f'mkdir -p {directory}; {ROOT}/tools/setup/certs.sh {directory} IP:{ADDRESS}; chown -R {uid}:{uid} {directory}')
    return f'--endpoints=https://127.0.0.1:2379 --cacert={directory}/ca.crt --cert={directory}/client.crt --key={directory}/client.key'


def start_pod(node, minor, container, volumes, **spec):
    """Runs one container as a static pod, and waits until it is ready. `volumes` maps container paths to host paths."""
    names = {path: f'volume-{i}' for i, path in enumerate(volumes)}
    container = {'name': 'etcd', 'image': image.etcd_image_name(minor), **container,
                 'volumeMounts': [{'name': name, 'mountPath': path} for path, name in names.items()]}
    node.write(MANIFEST, json.dumps({
        'apiVersion': 'v1', 'kind': 'Pod', 'metadata': {'name': 'etcd', 'namespace': 'default'},
        'spec': {'hostNetwork': True, 'containers': [container], **spec,
                 'volumes': [{'name': name, 'hostPath': {'path': volumes[path]}} for path, name in names.items()]}}))
    node.start_kubelet()
    node.wait_ready(container['image'])


def variables(**values):
    return [{'name': name, 'value': value} for name, value in values.items()]


def check_member(node, minor, uid, client_flags=''):
    """Checks reads, writes, the pinned version, and the name and user of the process."""
    node.wait_for(f'cairnctl {client_flags} put a 1')
    assert node.sh(f'cairnctl {client_flags} get a')[0] == 'a\n1\n'
    status = json.loads(node.sh(f'cairnctl {client_flags} endpoint status -w json')[0])[0]['Status']
    assert status['version'] == image.etcd_versions()[minor]
    pid, found_uid = node.etcd_process()
    assert found_uid == uid and node.sh(f'readlink /proc/{pid}/exe')[0] == '/usr/local/bin/etcd\n'
    print(f'version {status["version"]}; ps -C etcd:', node.sh('ps -C etcd -o uid=,comm=,args=')[0].strip()[:100])


@pytest.mark.parametrize('minor, version_flags', [
    ('3.5', ['--experimental-initial-corrupt-check=true', '--experimental-compact-hash-check-enabled=true',
             '--experimental-watch-progress-notify-interval=5s']),
    ('3.6', ['--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true', '--watch-progress-notify-interval=5s']),
], ids=['3.5', '3.6'])
def test_talos(t, minor, version_flags):
    """Talos runs an absolute path as user 60 without capabilities. Its health check is a linearizable read."""
    node, pki = node_with(t, minor), '/system/secrets/etcd'
    client_flags = make_certificates(node, pki, 60)
    node.sh('install -d -m 0700 -o 60 -g 60 /var/lib/etcd')
    command = ['/usr/local/bin/etcd', '--name=m1', '--data-dir=/var/lib/etcd', '--auto-tls=false', '--peer-auto-tls=false',
               '--listen-client-urls=https://0.0.0.0:2379', '--listen-peer-urls=https://0.0.0.0:2380',
               f'--advertise-client-urls=https://{ADDRESS}:2379', f'--initial-advertise-peer-urls=https://{ADDRESS}:2380',
               f'--initial-cluster=m1=https://{ADDRESS}:2380', '--initial-cluster-state=new', *version_flags]
    for side in ('', 'peer-'):
        command += [f'--{side}client-cert-auth=true', f'--{side}cert-file={pki}/server.crt',
                    f'--{side}key-file={pki}/server.key', f'--{side}trusted-ca-file={pki}/ca.crt']
    start_pod(node, minor, {'command': command, 'env': variables(ETCD_CIPHER_SUITES=TALOS_CIPHERS),
                            'securityContext': {'runAsUser': 60, 'runAsGroup': 60, **HARDENED}},
              {pki: pki, '/var/lib/etcd': '/var/lib/etcd'})
    check_member(node, minor, 60, client_flags)


@pytest.mark.parametrize('minor, uid', [('3.5', 0), ('3.6', 998)])
def test_rke2(t, minor, uid):
    """RKE2 passes a configuration file inside the data directory. With its CIS profile, etcd has its own user."""
    node, pki, data = node_with(t, minor), '/var/lib/rancher/rke2/server/tls/etcd', '/var/lib/rancher/rke2/server/db/etcd'
    client_flags = make_certificates(node, pki, uid)
    tls = {'cert-file': f'{pki}/server.crt', 'key-file': f'{pki}/server.key', 'client-cert-auth': True,
           'trusted-ca-file': f'{pki}/ca.crt'}
    node.write(f'{data}/config', json.dumps({
        'name': 'm1-0a1b2c3d', 'data-dir': data, 'advertise-client-urls': f'https://{ADDRESS}:2379',
        'listen-client-urls': f'https://127.0.0.1:2379,https://{ADDRESS}:2379', 'listen-client-http-urls': 'https://127.0.0.1:2382',
        'listen-peer-urls': f'https://127.0.0.1:2380,https://{ADDRESS}:2380', 'listen-metrics-urls': 'http://127.0.0.1:2381',
        'initial-advertise-peer-urls': f'https://{ADDRESS}:2380', 'initial-cluster': f'm1-0a1b2c3d=https://{ADDRESS}:2380',
        'initial-cluster-state': 'new', 'client-transport-security': tls, 'peer-transport-security': tls,
        'heartbeat-interval': 500, 'election-timeout': 5000, 'snapshot-count': 10000, 'logger': 'zap', 'log-outputs': ['stderr'],
        'experimental-initial-corrupt-check': True, 'experimental-watch-progress-notify-interval': 5000000000}))
    node.sh(f'chown -R {uid}:{uid} {data}')
    probe = {'httpGet': {'host': 'localhost', 'port': 2381, 'path': '/health?serializable=true'}, 'timeoutSeconds': 15}
    start_pod(node, minor, {'command': ['etcd'], 'args': [f'--config-file={data}/config'], 'livenessProbe': probe,
                            'env': variables(FILE_HASH='0123', NO_PROXY='.svc,.cluster.local')},
              {pki: pki, data: data}, securityContext={'runAsUser': uid, 'runAsGroup': uid})
    check_member(node, minor, uid, client_flags)
    node.until('the liveness probe passes', lambda: 'Liveness' in node.passed_probes())


def test_etcd_operator(t):
    """etcd-io/etcd-operator uses DNS names, both flags and variables, and the image's user. It has no probes."""
    node, host = node_with(t, '3.7'), '$(POD_NAME).etcd.$(POD_NAMESPACE).svc.cluster.local'
    node.sh('mkdir /var/lib/volume')
    fields = {'POD_NAME': 'metadata.name', 'POD_NAMESPACE': 'metadata.namespace'}
    env = [{'name': name, 'valueFrom': {'fieldRef': {'fieldPath': path}}} for name, path in fields.items()]
    env += variables(ETCD_INITIAL_CLUSTER_STATE='new', ETCD_INITIAL_CLUSTER=f'$(POD_NAME)=http://{host}:2380',
                     ETCD_DATA_DIR='/var/lib/etcd')
    args = ['--name=$(POD_NAME)', '--listen-peer-urls=http://0.0.0.0:2380', '--listen-client-urls=http://0.0.0.0:2379',
            f'--initial-advertise-peer-urls=http://{host}:2380', f'--advertise-client-urls=http://{host}:2379']
    node.sh(f'echo {ADDRESS} etcd-m1.etcd.default.svc.cluster.local >> /etc/hosts')
    start_pod(node, '3.7', {'command': ['/usr/local/bin/etcd'], 'args': args, 'env': env}, {'/var/lib/etcd': '/var/lib/volume'})
    check_member(node, '3.7', 0)
    node.sh('cairnctl endpoint health --cluster')


@pytest.mark.parametrize('minor', list(image.etcd_versions()))
def test_compose(t, minor):
    """A Compose file sets variables, keeps the default command, and checks the health with etcdctl."""
    node = node_with(t, minor)
    node.sh(f'''mkdir /var/lib/volume
setsid ctr -n k8s.io run --net-host --read-only --mount type=bind,src=/var/lib/volume,dst=/etcd-data,options=rbind:rw \\
  --env ETCD_NAME=etcd --env ETCD_DATA_DIR=/etcd-data --env ALLOW_NONE_AUTHENTICATION=yes \\
  --env ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379 --env ETCD_ADVERTISE_CLIENT_URLS=http://etcd:2379 \\
  {image.etcd_image_name(minor)} etcd > /var/log/container.log 2>&1 &''')
    run = 'ctr -n k8s.io task exec --exec-id $RANDOM etcd'
    node.wait_for(f'{run} etcdctl endpoint health')
    check_member(node, minor, 0)
    assert node.sh(f'{run} etcd --version')[0].startswith(f'etcd Version: {image.etcd_versions()[minor]}\n')


@pytest.mark.parametrize('minor', list(image.etcd_versions()))
def test_join(t, minor):
    """Three containers with the default command form a cluster with the built-in PKI, and one replaces its lost volume."""
    node = node_with(t, minor)
    members = {f'm{i}': f'127.0.0.{i + 1}' for i in (1, 2, 3)}
    container = (f'ctr -n k8s.io run --rm --net-host --read-only --cwd /work '
                 f'--mount type=bind,src=/var/lib/work,dst=/work,options=rbind:rw {{}} {image.etcd_image_name(minor)} {{}}')
    client = container.format('', 'client cairnctl')
    admin = (f'{client} --cacert=pki/member/ca.crt --cert=pki/admin.pem --key=pki/admin.pem '
             f'--endpoints={",".join(f"https://{address}:2379" for address in members.values())}')

    def start(name):
        settings = (f'--env ETCD_NAME={name} --env ETCD_DATA_DIR=/work/{name} --env CAIRN_PKI_DIR=/work/pki/member '
                    f'--env ETCD_LISTEN_CLIENT_URLS=https://{members[name]}:2379 '
                    f'--env CAIRN_JOIN={",".join(map("=".join, members.items()))}')
        node.sh(f'setsid {container.format(settings, name)} >> /var/log/container.log 2>&1 &')

    def voters():
        listed = json.loads(node.sh(f'{admin} member list -w json', ok=False)[0] or '{}').get('members', [])
        return {m['ID'] for m in listed if not m.get('isLearner')}

    node.sh(f'mkdir /var/lib/work; {client} pki init')
    for name in members:
        start(name)
    node.sh(f'{admin} bootstrap; {admin} put a 1')
    before = voters()
    node.sh('ctr -n k8s.io task kill -s KILL m2')
    node.wait_for('! ctr -n k8s.io containers info m2')
    node.sh('rm -r /var/lib/work/m2')
    start('m2')
    node.until('m2 votes under a new ID', lambda: len(now := voters()) == 3 and now != before)
    node.wait_for(f'{admin} endpoint health')
    statuses = [e['Status'] for e in json.loads(node.sh(f'{admin} endpoint status -w json')[0])]
    assert [(s['version'], s['header']['revision']) for s in statuses] == [(image.etcd_versions()[minor], 2)] * 3


def test_copied_programs_keep_the_pin(t):
    """Some tools, such as kOps' etcd-manager, copy the programs out of the image and set their own environment."""
    files = image_files(image.archive_path(images(t.build), ARCH, '3.5'))
    check_built_in_pin(t, {name: files[f'usr/local/bin/{name}'] for name in image.PROGRAMS.values()})


def test_any_user_restores_and_starts(t):
    """A user that is not in /etc/passwd restores a snapshot into the working directory, with a read-only root."""
    node, uid = node_with(t, '3.6'), 1000680000
    node.sh(f'install -d -o {uid} /var/lib/volume')
    node.sh(f'''setsid ctr -n k8s.io run --rm --net-host {image.etcd_image_name("3.6")} source > /var/log/container.log 2>&1 &''')
    node.wait_for('cairnctl put restored 1')
    node.sh(f'cairnctl snapshot save /var/lib/volume/snapshot.db; chown {uid} /var/lib/volume/snapshot.db')
    node.sh('ctr -n k8s.io task kill source')
    node.wait_for('! ps -C etcd')
    restore = {'name': 'restore', 'image': image.etcd_image_name('3.6'), 'securityContext': HARDENED,
               'command': ['etcdutl', 'snapshot', 'restore', 'snapshot.db'],
               'volumeMounts': [{'name': 'volume-0', 'mountPath': '/var/lib/etcd'}]}
    probe = {'exec': {'command': ['etcdctl', 'endpoint', 'health']}, 'timeoutSeconds': 15, 'periodSeconds': 2}
    start_pod(node, '3.6', {'securityContext': HARDENED, 'readinessProbe': probe}, {'/var/lib/etcd': '/var/lib/volume'},
              initContainers=[restore], securityContext={'runAsUser': uid})
    check_member(node, '3.6', uid)
    assert node.sh('cairnctl get restored')[0] == 'restored\n1\n'
