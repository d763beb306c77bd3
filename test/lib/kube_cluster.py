"""A Kubernetes cluster on one simulated machine, with helm and kubectl.

It has the real kube-apiserver, controller manager, scheduler, kubelet, containerd, CNI plugins, kube-proxy and CoreDNS. The
namespace `default` enforces the restricted Pod Security Standard. Volumes are local directories, and each is used once.
"""
import json
import subprocess

import conda
import image
from cairn_test import ROOT
from control_plane import TOKEN, ApiServer
from kube_node import ARCH, KUBELET_CONFIG, network_of, start_nodes
from machines import ADDRESSES

NODE = 'm1'
ADDRESS = ADDRESSES[NODE]
VOLUMES = 20
CNI = {'cniVersion': '1.0.0', 'name': 'pods', 'plugins': [
    {'type': 'ptp', 'ipam': {'type': 'host-local', 'subnet': '10.88.0.0/16', 'routes': [{'dst': '0.0.0.0/0'}]}}]}
# Like kubeadm's, it caches responses, so that a restarted pod's name has its old address for a while.
COREFILE = '. {\n kubernetes cluster.local {\n  kubeconfig %s c\n }\n cache 30\n}\n'


def helm_programs(t):
    """Returns the directory of helm and kubectl."""
    return conda.kubernetes_tools(t.build)


def volume(i):
    return {'apiVersion': 'v1', 'kind': 'PersistentVolume', 'metadata': {'name': f'volume-{i}'}, 'spec': {
        'capacity': {'storage': '8Gi'}, 'accessModes': ['ReadWriteOnce'], 'local': {'path': f'/srv/volumes/{i}'},
        'nodeAffinity': {'required': {'nodeSelectorTerms': [
            {'matchExpressions': [{'key': 'kubernetes.io/hostname', 'operator': 'Exists'}]}]}}}}


class KubeCluster:
    """`node` runs the pods. Its working directory has `contrib`, and it resolves names like a pod."""

    def __init__(self, t):
        self.t = t
        self.site, (self.node,) = start_nodes(t, [NODE])
        self.network = conda.install(t.build, 'pod-network', 'cni-plugins', 'coredns')
        self.kubeconfig = self.site.shared / 'kubeconfig'
        with self.inside():
            self.start_control_plane()
        self.start_kubelet()
        self.apply(*map(volume, range(VOLUMES)))
        self.node.sh('kubectl label namespace default pod-security.kubernetes.io/enforce=restricted')

    def inside(self):
        """Returns a context in which new processes and sockets use the node's network."""
        return network_of(self.node.machine)

    def spawn(self, program, *args):
        with open(self.t.dir / f'{program.name}.log', 'ab') as log:
            self.t.processes.append(subprocess.Popen([program, *args], stdout=log, stderr=log, cwd=self.t.dir))

    def start_control_plane(self):
        self.t.run(['sh', '-ec', 'echo 1 > /proc/sys/net/ipv4/ip_forward; ip route add default dev eth0'])
        api = ApiServer(self.t, [self.t.server().start()], ['--service-cluster-ip-range=10.96.0.0/16', f'--advertise-address={ADDRESS}',
                                                            '--kubelet-preferred-address-types=InternalIP'])
        self.kubeconfig.write_text(json.dumps({
            'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'c', 'users': [{'name': 'u', 'user': {'token': TOKEN}}],
            'clusters': [{'name': 'c', 'cluster': {'server': api.url, 'insecure-skip-tls-verify': True}}],
            'contexts': [{'name': 'c', 'context': {'cluster': 'c', 'user': 'u'}}]}))
        programs, config = conda.kubernetes(self.t.build), f'--kubeconfig={self.kubeconfig}'
        self.spawn(programs / 'kube-controller-manager', config, '--leader-elect=false', '--secure-port=0',
                   f'--flex-volume-plugin-dir={self.t.dir}/plugins')
        self.spawn(programs / 'kube-scheduler', config, '--leader-elect=false', '--secure-port=0')
        # The zeros keep it from changing the host's kernel settings.
        self.spawn(programs / 'kube-proxy', config, '--proxy-mode=nftables', f'--hostname-override={NODE}', '--oom-score-adj=0',
                   '--conntrack-max-per-core=0', '--conntrack-tcp-timeout-established=0', '--conntrack-tcp-timeout-close-wait=0')
        (self.t.dir / 'Corefile').write_text(COREFILE % self.kubeconfig)
        self.spawn(self.network / 'coredns')

    def start_kubelet(self):
        node, tools = self.node, helm_programs(self.t)
        node.sh(f'''ln -sf {tools}/helm {tools}/kubectl /usr/local/bin/
ln -s {ROOT}/contrib contrib
mkdir -p ~/.kube volumes/{{0..{VOLUMES}}}
ln -s {self.network.parent}/lib/cni /usr/local/lib/cni
echo '{json.dumps(CNI)}' > /etc/cni/net.d/pods.conflist
install -m 600 kubeconfig ~/.kube/config''')
        node.write('/etc/resolv.conf', f'nameserver {ADDRESS}\nsearch default.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5')
        node.load('pause.tar')
        node.load(image.archive_path(self.site.shared, ARCH).name)
        node.write('/etc/kubelet.json', json.dumps(KUBELET_CONFIG | {
            'address': ADDRESS, 'authentication': {'webhook': {'enabled': False}, 'anonymous': {'enabled': True}},
            'clusterDNS': [ADDRESS], 'clusterDomain': 'cluster.local'}))
        node.sh(f'setsid kubelet --config /etc/kubelet.json --kubeconfig kubeconfig --node-ip {ADDRESS} > /var/log/kubelet.log 2>&1 &')
        node.wait_for(f'kubectl wait --for=condition=Ready node/{NODE}')

    def apply(self, *objects):
        self.node.write('/etc/objects.json', json.dumps({'apiVersion': 'v1', 'kind': 'List', 'items': objects}))
        self.node.sh('kubectl apply -f /etc/objects.json')

    def get(self, what):
        """Returns the result of `kubectl get`."""
        return json.loads(self.node.sh(f'kubectl get {what} -o json')[0])

    def define_resource(self, group, kind):
        """Makes the API server store objects of this kind, without a schema or a controller."""
        plural = f'{kind.lower()}s'
        self.apply({'apiVersion': 'apiextensions.k8s.io/v1', 'kind': 'CustomResourceDefinition', 'metadata': {'name': f'{plural}.{group}'},
                    'spec': {'group': group, 'scope': 'Namespaced', 'names': {'kind': kind, 'plural': plural}, 'versions': [
                        {'name': 'v1', 'served': True, 'storage': True,
                         'schema': {'openAPIV3Schema': {'type': 'object', 'x-kubernetes-preserve-unknown-fields': True}}}]}})
        self.node.wait_for(f'kubectl get {plural}')
