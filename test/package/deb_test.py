# SPDX-License-Identifier: Apache-2.0
"""Tests `make deb`: the packages pass lintian and can be installed alongside etcd, upgraded, removed and purged."""
from cairn_test import ROOT
from overlay_root import APT, Root

OUT = ROOT / 'build/deb'
# Runs the installed server as its service user, in a private network namespace.
START = '''unshare --net sh -c 'ip link set lo up
install -d -o cairn -g cairn /var/lib/cairn
setpriv --reuid=cairn --regid=cairn --clear-groups cairn --data-dir /var/lib/cairn/default >/tmp/log 2>&1 &
for i in $(seq 100); do cairnctl put a b >/dev/null 2>&1 && break; sleep 0.1; done
cairnctl get a; kill $!; wait' '''


def built(t):
    root = Root(t)
    root.install('debhelper', 'dpkg-dev', 'lintian', 'iproute2')
    root.run(f'cd {ROOT} && CAIRN_WHOLE_SERVER=false MAKEFLAGS= make deb')
    return root


def build_next_version(root):
    """Repackages the packages with a higher version and a changed default configuration file."""
    root.run(f'''set -e; cd {OUT}; mkdir next
for p in cairn cairn-client cairn-etcd-compat; do
  dpkg-deb -R ${{p}}_*.deb next/$p
  sed -i -E 's/^Version: .*/&+next/' next/$p/DEBIAN/control
  [ ! -e next/$p/etc/default/cairn ] || echo '# a new line' >> next/$p/etc/default/cairn
  dpkg-deb --root-owner-group -b next/$p next/$p.deb
done''')


def test_packages(t):
    root = built(t)
    output, _ = root.run(f'cd {OUT} && lintian --allow-root --fail-on error,warning *.deb', ok=False)
    assert [line for line in output.splitlines() if line[:2] in ('E:', 'W:')] == [], output

    # Installed alongside etcd, which keeps its program names.
    root.install('etcd-server', 'etcd-client')
    root.run(f'cd {OUT} && dpkg -i cairn_*.deb cairn-client_*.deb')
    assert 'etcd-server' in root.run('dpkg -S /usr/bin/etcd')[0]
    output, rc = root.run(f'cd {OUT} && dpkg -i cairn-etcd-compat_*.deb', ok=False)
    assert rc != 0 and 'conflict' in output, output
    root.run('dpkg -s etcd-server >/dev/null && test ! -L /usr/bin/etcd')
    assert root.run(START)[0] == 'a\nb\n', root.run('cat /tmp/log')[0]

    # An upgrade keeps local configuration changes.
    root.run('sed -i "s/^#ETCD_NAME=.*/ETCD_NAME=mine/" /etc/default/cairn')
    build_next_version(root)
    root.run(f'cd {OUT}/next && dpkg --force-confold -i cairn.deb cairn-client.deb')
    assert '+next' in root.run("dpkg-query -W cairn")[0]
    root.run('grep -qx ETCD_NAME=mine /etc/default/cairn')

    # Once etcd is removed, the compatibility package can provide its names.
    root.run(f'{APT} remove -y etcd-server etcd-client && dpkg -i {OUT}/next/cairn-etcd-compat.deb')
    assert root.run('etcd --version')[0].startswith('etcd Version: 3.7')
    assert root.run('etcdctl version && etcdutl version')[0].startswith('etcdctl version: 3.7')
    root.run('test -e /usr/share/man/man1/etcd.1.gz && test -e /usr/lib/systemd/system/etcd.service')

    # Removal keeps the configuration and the data. A purge keeps only the data.
    root.run('dpkg -r cairn-etcd-compat cairn cairn-client')
    left = root.run('ls -d /usr/bin/cairn* /usr/bin/etcd* /usr/lib/systemd/system/cairn* 2>/dev/null', ok=False)[0]
    assert left == '', left
    root.run('test -f /etc/default/cairn && dpkg -P cairn cairn-client cairn-etcd-compat')
    root.run('test ! -e /etc/default/cairn && test -d /var/lib/cairn/default/member')
