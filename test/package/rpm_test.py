# SPDX-License-Identifier: Apache-2.0
"""Installs, upgrades and removes the RPM package in a scratch root. No systemd runs there, so no restart is tested."""
from cairn_test import HANG_S, PROXY_ENV, ROOT
from overlay_root import Root


def test_install_upgrade_and_remove(t):
    archive = t.run([ROOT / 'tools/release/in_root.sh', 'dist.sh', t.dir / 'dist'], env=PROXY_ENV, timeout=HANG_S * 15)[0].split()[-1]
    newer = t.dir / f'cairn-99.0.0-linux-{archive.rpartition("-")[2]}'
    newer.symlink_to(archive)
    root = Root(t)
    root.install('rpm', 'systemd')
    for name, path in (('old', archive), ('new', newer)):
        (t.dir / name).mkdir()
        t.run([ROOT / 'tools/release/rpm.sh', path, name], env=PROXY_ENV, timeout=HANG_S * 15)
        root.write(f'/srv/{name}.rpm', next((t.dir / name).iterdir()).read_bytes())
    root.run('''set -ex
        rpm -i --nodeps /srv/old.rpm  # Debian's packages are not in the RPM database
        rpm -V --nodeps cairn
        systemd-analyze verify --man=no cairn.service
        runuser -u cairn -- cairn --version; cairnctl version; cairnutl version
        test "$(systemctl is-enabled cairn)" = disabled
        install -d -o cairn /var/lib/cairn; echo data > /var/lib/cairn/db; echo ETCD_NAME=edited >> /etc/default/cairn
        rpm -U --nodeps /srv/new.rpm
        rpm -q cairn | grep 99.0.0; grep edited /etc/default/cairn
        rpm -e cairn
        test ! -e /usr/bin/cairn; test ! -e /usr/lib/systemd/system/cairn.service
        grep data /var/lib/cairn/db; grep edited /etc/default/cairn.rpmsave; id cairn''')
