# SPDX-License-Identifier: Apache-2.0
"""Runs the etcd runbook of Cairn's first user, command by command: three members over TLS for kube-apiserver, a
backup from cron, loss of all data, and the restore.

Programs, paths and flags are unchanged. Each member has its own file system (test/lib/machines.py) and an address
from 127.0.0.1 to 127.0.0.3. The runbook was written for etcd 3.3 and includes a command that later releases reject:
a snapshot with the endpoints of all members.
"""
import json
import re
import time

from cairn_test import ROOT
from machines import ADMIN, Site

HANG_S = 120
MEMBERS = {'etcd-1': '127.0.0.1', 'etcd-2': '127.0.0.2', 'etcd-3': '127.0.0.3'}
PKI = '/etc/kubernetes/pki/etcd'
CLUSTER = ','.join(f'{name}=https://{ip}:2380' for name, ip in MEMBERS.items())
ENDPOINTS = ','.join(f'https://{ip}:2379' for ip in MEMBERS.values())
FLAGS = f'--cacert={PKI}/ca.crt --cert={PKI}/server.crt --key={PKI}/server.key --endpoints={ENDPOINTS}'

INSTALL = f'''
for program in etcd etcdctl etcdutl; do install -m 0755 {ROOT}/$BUILD/bin/$program /usr/bin/$program; done
id etcd 2> /dev/null || useradd --system --user-group --no-create-home --shell /usr/sbin/nologin etcd
install -d -m 0755 {PKI} /var/backups
install -d -m 0700 -o etcd -g etcd /var/lib/etcd
cp /srv/pki/ca.crt /srv/pki/server.crt /srv/pki/server.key {PKI}/
chown -R etcd:etcd {PKI}
'''

START = '''
setsid runuser -u etcd -- etcd --name={name} --data-dir=/var/lib/etcd \\
  --listen-client-urls=https://{ip}:2379 --advertise-client-urls=https://{ip}:2379 \\
  --listen-peer-urls=https://{ip}:2380 --initial-advertise-peer-urls=https://{ip}:2380 \\
  --initial-cluster={cluster} --initial-cluster-token=etcd-cluster-1 --initial-cluster-state=new \\
  --client-cert-auth=true --trusted-ca-file={pki}/ca.crt --cert-file={pki}/server.crt --key-file={pki}/server.key \\
  --peer-client-cert-auth=true --peer-trusted-ca-file={pki}/ca.crt \\
  --peer-cert-file={pki}/server.crt --peer-key-file={pki}/server.key \\
  > /var/log/etcd.log 2>&1 < /dev/null &
'''

RESTORE = '''snapshot restore /var/backups/snap-$(date +%Y%m%d).db \\
  --name={name} --initial-cluster={cluster} --initial-cluster-token=etcd-cluster-1 \\
  --initial-advertise-peer-urls=https://{ip}:2380 --data-dir=/var/lib/etcd'''


class Runbook:
    def __init__(self, t):
        self.site = Site(t, MEMBERS, shares_net=True)
        names = ','.join(f'IP:{ip}' for ip in MEMBERS.values())
        self.site[ADMIN].sh(f'{ROOT}/tools/setup/certs.sh /srv/pki {names}')
        self.all(INSTALL)

    def at(self, name, text, ok=True):
        """Runs shell commands on the member, substituting its {name} and {ip}."""
        return self.site[name].sh(text.replace('{name}', name).replace('{ip}', MEMBERS[name])
                                  .replace('{cluster}', CLUSTER).replace('{pki}', PKI), ok=ok)

    def all(self, text):
        self.site.everywhere(lambda m: self.at(m.name, text), list(MEMBERS))

    def start(self, *names):
        for name in names or MEMBERS:
            self.at(name, START)

    def kill(self, *names):
        for name in names or MEMBERS:
            self.at(name, 'kill -9 $(pgrep -x etcd); while pgrep -x etcd; do sleep 0.1; done')

    def until(self, name, text):
        """Repeats the commands until they succeed. Returns their output."""
        end = time.monotonic() + HANG_S
        while True:
            out, err, rc = self.at(name, text, ok=False)
            if rc == 0:
                return out
            assert time.monotonic() < end, out + err + self.at(name, 'tail -5 /var/log/etcd.log')[0]
            time.sleep(0.3)

    def leader_ip(self):
        rows = json.loads(self.at('etcd-1', f'etcdctl {FLAGS} endpoint status -w json')[0])
        url, = [r['Endpoint'] for r in rows if r['Status']['leader'] == r['Status']['header']['member_id']]
        return url.removeprefix('https://').removesuffix(':2379')

    def fill(self):
        """Writes keys as kube-apiserver does, in transactions that require a key to be absent."""
        self.at('etcd-1', f'''for base in 0 1 2 3 4; do
            {{ echo 'mod("/registry/first/'$base'") = "0"'; echo
              echo "put /registry/first/$base x"
              for i in $(seq 100); do echo "put /registry/pods/default/pod-$base-$i spec-of-$i"; done; echo; echo
            }} | etcdctl {FLAGS} txn; done''')

    def keys(self, name='etcd-2'):
        return self.at(name, f'ETCDCTL_API=3 etcdctl {FLAGS} get /registry/ --prefix --keys-only')[0]


def lose_and_restore(d, restore):
    d.kill()
    d.all('rm -rf /var/lib/etcd')
    d.at('etcd-1', 'cp /var/backups/snap-$(date +%Y%m%d).db /srv/')
    for name in ('etcd-2', 'etcd-3'):
        d.at(name, 'cp /srv/snap-$(date +%Y%m%d).db /var/backups/')
    d.all(restore)
    d.all('chown -R etcd:etcd /var/lib/etcd')
    d.start()
    d.until('etcd-1', f'etcdctl {FLAGS} endpoint health')


def test_runbook_works_unchanged(t):
    d = Runbook(t)
    d.start()
    d.until('etcd-1', f'etcdctl {FLAGS} endpoint health')
    d.fill()
    before = d.keys()
    assert before.count('/registry/pods/default/') == 500, before

    # (3 - 1) / 2 members may fail, and they rejoin automatically.
    d.kill('etcd-2')
    d.until('etcd-1', f'etcdctl {FLAGS} put /registry/one-is-away 1')
    d.start('etcd-2')
    d.until('etcd-2', f'etcdctl {FLAGS} endpoint health')
    d.at('etcd-1', f'etcdctl {FLAGS} del /registry/one-is-away')

    # The backup command from the user's crontab.
    out, err, _ = d.at('etcd-1', f'etcdctl {FLAGS} snapshot save /var/backups/snap-$(date +%Y%m%d).db')
    today = d.at('etcd-1', 'date +%Y%m%d')[0].strip()
    assert out.startswith(f'Snapshot saved at /var/backups/snap-{today}.db\n'), out
    logged_ip, = re.findall(r'several endpoints for the snapshot","endpoint":"https://([0-9.]+):2379"', err)
    assert logged_ip in MEMBERS.values() and logged_ip != d.leader_ip(), err
    assert d.at('etcd-1', 'ls /var/backups | grep snap-')[0] == f'snap-{today}.db\n'
    out, err, _ = d.at('etcd-1', 'etcdctl --write-out=table snapshot status /var/backups/snap-$(date +%Y%m%d).db')
    assert err == 'Deprecated: Use `etcdutl snapshot status` instead.\n\n' and 'TOTAL KEYS' in out, (out, err)

    # Lose all data and restore, with and without ETCDCTL_API and the connection flags.
    d.at('etcd-1', f'etcdctl {FLAGS} put /registry/after-the-backup 1')
    for restore in (f'ETCDCTL_API=3 etcdctl {FLAGS} {RESTORE}', f'unset ETCDCTL_API; etcdctl {RESTORE}'):
        lose_and_restore(d, restore)
        for name in MEMBERS:
            assert d.keys(name) == before, name
        d.at('etcd-3', f'etcdctl {FLAGS} put /registry/goes-on 1')
