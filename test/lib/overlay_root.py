"""A disposable root file system: an in-memory overlay of the host's. Packages can be installed and removed in it
without affecting the host. Requires root and overlayfs.
"""
import subprocess

from cairn_test import HANG_S, PROXY_ENV, Skip, environment

APT = 'DEBIAN_FRONTEND=noninteractive apt-get -qq -o Dpkg::Use-Pty=0'
MOUNT_SCRIPT = '''
set -e
mount --make-rprivate /
mount -t tmpfs cairn-test "$1"
mkdir "$1/over" "$1/work" "$1/root"
mount -t overlay cairn-test -o "lowerdir=/,upperdir=$1/over,workdir=$1/work" "$1/root"
mount -t proc proc "$1/root/proc"
mount --rbind /dev "$1/root/dev"
printf '#!/bin/sh\\nexit 101\\n' > "$1/root/usr/sbin/policy-rc.d" # do not start installed services
chmod +x "$1/root/usr/sbin/policy-rc.d"
rm -f "$1/root/var/lib/man-db/auto-update" # do not reindex all man pages on each install
echo ready
exec cat
'''


class Root:
    """The overlay root. It exists as long as the process that holds its mounts, which exits when its stdin closes."""

    def __init__(self, t):
        self.root = t.dir / 'mnt' / 'root'
        (t.dir / 'mnt').mkdir()
        self.holder = subprocess.Popen(['unshare', '--mount', 'sh', '-c', MOUNT_SCRIPT, 'sh', str(t.dir / 'mnt')],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        t.processes.append(self.holder)
        output = self.holder.stdout.readline().strip()
        if output != 'ready':
            raise Skip(f'cannot create an overlay root: {output}')

    def run(self, script, ok=True, timeout=HANG_S * 10):
        """Runs a shell script in the root. Returns (combined output, exit status)."""
        r = subprocess.run(['nsenter', '-t', str(self.holder.pid), '-m', 'chroot', str(self.root), 'sh', '-c', script],
                           stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                           errors='replace', timeout=timeout, env=environment(PROXY_ENV))
        assert not ok or r.returncode == 0, f'{script}: {r.returncode}\n{r.stdout[-4000:]}'
        return r.stdout, r.returncode

    def write(self, path, data):
        """Writes an executable file."""
        subprocess.run(['nsenter', '-t', str(self.holder.pid), '-m', 'chroot', str(self.root), 'sh', '-c',
                        'cat > "$1" && chmod 0755 "$1"', 'sh', path], input=data, check=True, timeout=HANG_S)

    def install(self, *packages):
        """Installs Debian packages with apt. Raises Skip if they are unavailable."""
        names = ' '.join(packages)
        if self.run(f'dpkg -s {names} >/dev/null 2>&1 || {APT} install -y --no-install-recommends {names}', ok=False)[1] != 0 \
                and self.run(f'{APT} update && {APT} install -y --no-install-recommends {names}', ok=False)[1] != 0:
            raise Skip(f'cannot install packages: {names}')
