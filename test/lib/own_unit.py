"""Machines on which the administrator's own etcd.service runs with --initial-* flags and TLS, and the commands that `restore` prints there."""
import json
import re

from cairn_test import ROOT, until
from machines import ADDRESSES, Site

COMMANDS_PRINTED = 10
UNIT = '''[Service]
Type=notify
User=nobody
Restart=always
Environment=ETCD_NAME={name}
ExecStart=/usr/local/bin/etcd --data-dir /var/lib/etcd --initial-cluster {members} --initial-cluster-state new \\
  --initial-advertise-peer-urls=https://{ip}:2380 --listen-peer-urls=https://{ip}:2380 {more} \\
  --advertise-client-urls=https://{ip}:2379 --listen-client-urls=https://{ip}:2379 \\
  --client-cert-auth --trusted-ca-file=/etc/etcd/ca.crt --cert-file=/etc/etcd/server.crt --key-file=/etc/etcd/server.key \\
  --peer-trusted-ca-file=/etc/etcd/peer-ca.crt --peer-cert-file=/etc/etcd/peer.crt --peer-key-file=/etc/etcd/peer.key
'''


def plan(machine, arguments, answers=''):
    """Runs `restore`. Returns its three phases and its standard error."""
    out, err, rc = machine.sh(f'printf "{answers}" > /run/answers; cairnctl restore {arguments} < /run/answers', ok=False)
    assert rc == COMMANDS_PRINTED and 'Error' not in err, err
    phases = re.split(r'(?m)^(?=# Phase)', out)[1:]
    assert len(phases) == 3
    return phases, err


def paste(phases, machines):
    """Runs every phase twice on all machines."""
    for phase in phases:
        for machine in machines * 2:
            machine.sh(phase)


class Machines:
    """A cluster that is reached with `cairnctl` without options."""

    def __init__(self, machines):
        self.machines = machines

    def json(self, *args):
        return json.loads(self.machines[0].sh(f'cairnctl {" ".join(args)} -w json')[0])

    def wait(self):
        """Waits until they serve as one cluster, and returns its ID and revision."""
        for m in self.machines:
            until(f'{m.name} serves', lambda m=m: m.sh('cairnctl get x', ok=False)[2] == 0)
        headers = [json.loads(m.sh('cairnctl get x -w json')[0])['header'] for m in self.machines]
        (cluster_id,) = {h['cluster_id'] for h in headers}
        assert len(self.json('member list')['members']) == len(self.machines)
        return cluster_id, headers[0]['revision']


class OwnUnits(Machines):
    """m2 has a separate WAL directory."""

    def __init__(self, t, program, names=('m1', 'm2', 'm3')):
        self.site, self.program = Site(t, names, has_systemd=True), program
        super().__init__([self.site[name] for name in names])
        self.certs = self.site.shared / 'certs'
        t.run([ROOT / 'tools/setup/certs.sh', self.certs, ','.join(f'IP:{ip}' for ip in ADDRESSES.values())])
        for m in self.machines:
            self.install(m, names)

    def install(self, m, names):
        unit = UNIT.format(name=m.name, ip=ADDRESSES[m.name], more='--wal-dir=/var/lib/etcd-wal/wal' * (m.name == 'm2'),
                           members=','.join(f'{name}=https://{ADDRESSES[name]}:2380' for name in names))
        m.sh(f'''cp {self.site.t.bin("cairnctl")} {self.site.t.bin("etcdctl")} /usr/local/bin; cp {self.program} /usr/local/bin/etcd
install -d /etc/etcd; install -o nobody -m 0600 certs/* /etc/etcd; install -d -o nobody -m 0700 /var/lib/etcd /var/lib/etcd-wal
cat > /etc/systemd/system/etcd.service <<'EOF'\n{unit}EOF
systemctl daemon-reload; systemctl start --no-block etcd''')

    def lose_data(self):
        for m in self.machines:
            m.sh('systemctl kill -s KILL etcd; systemctl stop etcd; rm -rf /var/lib/etcd /var/lib/etcd-wal/wal')
