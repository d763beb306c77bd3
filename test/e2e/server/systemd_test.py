"""Tests the unit under real systemd, running as PID 1 of simulated machines. Covers what the systemctl emulation
cannot. `make systemd` runs the commands of docs/get-started and docs/how-to in this mode.
"""
import time

import pytest

from cairn_test import ROOT, until
from machines import ADDRESSES, Site

ENDED = ('inactive', 'failed')


def settings(name):
    url = f'http://{ADDRESSES[name]}'
    members = ','.join(f'{m}=http://{ADDRESSES[m]}:2380' for m in ('m1', 'm2'))
    return f"""cat > /etc/default/cairn <<'EOF'
ETCD_NAME={name}
ETCD_INITIAL_CLUSTER={members}
ETCD_LISTEN_PEER_URLS={url}:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS={url}:2380
ETCD_LISTEN_CLIENT_URLS={url}:2379
ETCD_ADVERTISE_CLIENT_URLS={url}:2379
EOF
"""


def show(m, prop):
    return m.sh(f'systemctl show -P {prop} cairn')[0].strip()


@pytest.mark.nightly
def test_unit(t):
    site = Site(t, ('m1', 'm2'), has_systemd=True)
    m1, m2 = site['m1'], site['m2']
    m1.sh('make install PREFIX=/usr DESTDIR=/srv/root', cwd=str(ROOT))
    for m in (m1, m2):  # sequentially, as over ssh; no start may wait for the next machine
        m.sh(f'cp -a /srv/root/. /; systemd-sysusers cairn.conf\n{settings(m.name)}systemctl enable --now --no-block cairn')

    def ctl(text, ok=True):
        return m1.sh(f'ETCDCTL_ENDPOINTS=http://10.0.0.1:2379 cairnctl {text}', ok=ok)

    until('both members are healthy', lambda: ctl('endpoint health --cluster', ok=False)[2] == 0)
    until('the status names the leader', lambda: show(m1, 'StatusText').startswith(('leader', 'follower of m2')))

    pid = show(m1, 'MainPID')
    assert m1.sh(f'ps -o user= -p {pid}')[0].strip() == 'cairn'
    m1.sh('systemctl reload cairn')
    until('the reload is logged', lambda: '"signal":"hangup"' in m1.log())
    assert show(m1, 'MainPID') == pid
    m1.sh(f'kill -9 {pid}')
    until('systemd restarts the member', lambda: show(m1, 'MainPID') not in ('0', pid))
    until('both members are healthy', lambda: ctl('endpoint health --cluster', ok=False)[2] == 0)

    # systemd aborts and restarts a member whose event loop does not run.
    assert show(m1, 'WatchdogUSec') == '1min'
    pid = show(m1, 'MainPID')
    m1.sh(f'kill -STOP {pid}')
    until('the watchdog restarts the member', lambda: show(m1, 'MainPID') not in ('0', pid), secs=180)
    assert show(m2, 'NRestarts') == '0'
    until('both members are healthy', lambda: ctl('endpoint health --cluster', ok=False)[2] == 0)

    # A removed member stops, and starting it again does not cause a restart loop.
    until('the member is removed', lambda: ctl('member remove m2', ok=False)[2] == 0)
    until('the member has exited', lambda: show(m2, 'ActiveState') in ENDED)
    m2.sh('systemctl start cairn', ok=False)
    until('the member has exited again', lambda: show(m2, 'ActiveState') in ENDED)
    time.sleep(3)  # longer than RestartSec
    assert show(m2, 'ActiveState') in ENDED and show(m2, 'NRestarts') == '0', m2.log()[-3000:]

    # Rejoin as a new member. A data directory that the unit makes read-only is reported, and etcd's default directory
    # is writable.
    script = ctl('member replace m2 --peer-urls=http://10.0.0.2:2380')[0]
    m2.sh('echo ETCD_DATA_DIR=/opt/data >> /etc/default/cairn\n' + script, ok=False)
    until('the error is logged', lambda: '/opt/data is on a read-only file system' in m2.log())
    m2.sh("""systemctl stop cairn
install -d -m 0700 -o cairn -g cairn /var/lib/etcd
echo ETCD_DATA_DIR=/var/lib/etcd >> /etc/default/cairn
systemctl start cairn""")
    ctl('member promote m2')
    assert ctl('endpoint health --cluster')[0].count('is healthy') == 2
    m2.sh('test -d /var/lib/etcd/member')
