"""Simulated machines for running documented commands unchanged. Requires root.

Each machine is a set of namespaces with its own file system (an in-memory overlay of the host's), processes, host
name and address. Commands can install into /usr, write to /etc and use 10.0.0.1 to 10.0.0.5 without affecting the
host.

systemctl.py emulates systemctl; all other programs are real. With CAIRN_SYSTEMD=1 or has_systemd, real systemd runs
as PID 1 of each machine, in its own cgroup. With has_containers, each machine has its own cgroups and can run a
container runtime (kube_node.py).
"""
import concurrent.futures
import errno
import os
import pathlib
import shutil
import subprocess
import time

from cairn_test import OUTER_ENV, ROOT, Skip, until

HANG_S = 300
BOOT_S = 60
ADMIN = 'admin'
ADDRESSES = {'m1': '10.0.0.1', 'm2': '10.0.0.2', 'm3': '10.0.0.3', 'm4': '10.0.0.4', 'm5': '10.0.0.5', ADMIN: '10.0.0.100'}

# Runs as PID 1 of the new namespaces, and refuses to run elsewhere. The host's /dev is not bind-mounted, because
# removing a directory that contains such a mount would delete the host's device nodes.
SETUP = r'''
set -e
for ns in mnt net uts; do
    [ "$(readlink /proc/self/ns/$ns)" != "$(readlink /proc/$OUTSIDE/ns/$ns)" ] || { echo "not in a $ns namespace"; exit 1; }
done
mount -t tmpfs -o size=4g tmpfs "$BASE"
mkdir "$BASE"/{up,work,root,repo-up,repo-work}
mount -t overlay overlay -o "lowerdir=/,upperdir=$BASE/up,workdir=$BASE/work" "$BASE/root"
root=$BASE/root
mkdir -p "$root$REPO"
mount -t overlay overlay -o "lowerdir=$OVER_REPO$REPO,upperdir=$BASE/repo-up,workdir=$BASE/repo-work" "$root$REPO"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/run"
mount -t tmpfs tmpfs "$root/dev"
for node in null:3 zero:5 full:7 random:8 urandom:9; do
    mknod -m 666 "$root/dev/${node%:*}" c 1 "${node#*:}"
done
ln -s /proc/self/fd "$root/dev/fd"
mount --bind "$SHARED" "$root/srv"
mkdir -p "$root/srv/backups"
mount --bind "$root/srv/backups" "$root/srv/backups"
hostname "$NAME"
ip link set lo up
if [ "$INIT" != systemd ]; then
    rm -f "$root/usr/bin/systemctl"
    install -m 0755 "$REPO/test/lib/systemctl.py" "$root/usr/bin/systemctl"
    ln -sf systemctl "$root/usr/bin/systemd-run"
fi
# Simulate a machine without etcd.
rm -rf "$root"/etc/default/etcd "$root"/var/lib/etcd "$root"/usr/bin/etcd{,ctl,utl} "$root"/usr/lib/systemd/system/etcd.service
# Hide the host's configuration of cairnctl.
chroot "$root" rm -f /etc/cairn/cairnctl.yaml /root/.config/cairn/cairnctl.yaml
chroot "$root" make --version > /dev/null
if [ "$INIT" = systemd ]; then
    mount -t sysfs -o ro sysfs "$root/sys"
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
    mkdir "$root/dev/pts" "$root/dev/shm"
    mknod -m 666 "$root/dev/tty" c 5 0
    ln -s pts/ptmx "$root/dev/ptmx"
    : > "$root/etc/machine-id"
    # Do not start the host's services and timers.
    rm -rf "$root"/etc/systemd/system/*.wants
    cd "$root"
    pivot_root . mnt
    umount -l /mnt
    echo ready
    exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --unit=basic.target \
        < /dev/null > /dev/null 2> /dev/null
fi
if [ "$INIT" = containers ]; then
    mount --bind -o ro "$root/proc/sys" "$root/proc/sys"
    mount -t sysfs -o ro sysfs "$root/sys"
    if [ -z "$CONTROLLERS" ]; then
        mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
    else
        mount -t tmpfs tmpfs "$root/sys/fs/cgroup"
    fi
    for names in $CONTROLLERS; do
        mkdir "$root/sys/fs/cgroup/${names#name=}"
        mount -t cgroup -o "$names" cgroup "$root/sys/fs/cgroup/${names#name=}"
    done
    mkdir "$root/dev/shm"
    # runc cannot start a container from a chroot.
    cd "$root"
    pivot_root . mnt
    umount -l /mnt
fi
echo ready
exec 1> /dev/null 2> /dev/null
# Wait until the test exits. This process is init, so all others end with it.
while read -r; do :; done
'''


# Starts the machine so that it dies with its parent. systemd gets a cgroup that it sees as the root.
START = r'''
if [ "$INIT" = systemd ]; then
    mkdir "$GROUP" && echo $$ > "$GROUP/cgroup.procs" || exit
    more="--cgroup --ipc"
elif [ "$INIT" = containers ]; then
    # The namespace is rooted at the machine's cgroups. Its processes are one level below, as cgroup v2 requires.
    for group in $CGROUPS; do echo $$ > "$group/cgroup.procs" || exit; done
    exec unshare --cgroup --ipc bash -c 'for group in $CGROUPS; do echo $$ > "$group/init/cgroup.procs" || exit; done
        exec setpriv --pdeathsig KILL unshare --mount --net --uts --pid --fork --kill-child --propagation private bash -c "$SETUP"'
fi
exec setpriv --pdeathsig KILL unshare --mount --net --uts --pid $more --fork --kill-child --propagation private bash -c "$SETUP"
'''


class Failed(AssertionError):
    """A command on a machine failed."""
    pass


def group_root():
    """Returns the mount point of cgroup v2."""
    for line in pathlib.Path('/proc/self/mounts').read_text().splitlines():
        if line.split()[2] == 'cgroup2':
            return pathlib.Path(line.split()[1])
    raise Skip('cgroup v2 is not available')


def cgroup_parents():
    """Returns {controllers: directory} for the cgroups of a machine with containers.

    With cgroup v1, these are the test's own cgroups, whose limits thus still apply. With v2, it is {'': the root}.
    """
    mounts = [line.split() for line in pathlib.Path('/proc/self/mounts').read_text().splitlines()]
    parents = {}
    for line in pathlib.Path('/proc/self/cgroup').read_text().splitlines():
        _, controllers, path = line.split(':', 2)
        for _, directory, kind, options, *_ in mounts:
            if kind == 'cgroup' and set(controllers.split(',')) <= set(options.split(',')):
                parents[controllers] = pathlib.Path(directory + path)
    return parents or {'': group_root()}


def create_cgroup(path):
    path.mkdir()
    for name in ('cpuset.cpus', 'cpuset.mems'):  # in cgroup v1, a new cpuset is empty and accepts no process
        if (path / name).exists():
            (path / name).write_text((path.parent / name).read_text())


def remove_cgroup(group):
    for path, _, _ in os.walk(group, topdown=False):
        def remove(p=path):
            try:
                os.rmdir(p)
            except OSError as e:
                assert e.errno == errno.EBUSY, e
                return False
            return True
        until('the processes of the machine have exited', remove)


class Machine:
    """One simulated machine. It exists as long as its `holder` process."""
    def __init__(self, site, name):
        self.name, self.site = name, site
        self.net_of = self  # the machine whose network namespace it uses
        self.base = site.t.dir / f'machine-{name}'
        self.base.mkdir()
        self.group = group_root() / f'cairn-test-{os.getpid()}-{name}' if site.has_systemd else None
        parents = cgroup_parents() if site.has_containers else {}
        self.cgroups = [parent / f'cairn-test-{os.getpid()}-{name}' for parent in parents.values()]
        for group in self.cgroups:
            create_cgroup(group)
            site.t.at_end.append(lambda g=group: remove_cgroup(g))
            create_cgroup(group / 'init')
        env = dict(os.environ, BASE=str(self.base), REPO=str(ROOT), SHARED=str(site.shared), NAME=name,
                   OVER_REPO=f'{site.over_repo}:' if site.over_repo else '', OUTSIDE=str(os.getpid()), SETUP=SETUP, GROUP=str(self.group),
                   CGROUPS=' '.join(map(str, self.cgroups)), CONTROLLERS=' '.join(parents),
                   INIT='systemd' if site.has_systemd else 'containers' if site.has_containers else 'none')
        self.holder = subprocess.Popen(['bash', '-c', START], env=env, text=True, stdin=subprocess.PIPE,
                                       stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        site.t.processes.append(self.holder)
        output = ''
        while not output.endswith('ready\n'):
            line = self.holder.stdout.readline()
            if not line:
                raise Skip(f'cannot create a simulated machine: {output.strip()}')
            output += line
        if site.has_systemd:
            site.t.at_end.append(lambda: remove_cgroup(self.group))
            self.boot()

    def boot(self):
        """Waits until systemd has reached basic.target."""
        end = time.monotonic() + BOOT_S
        while self.sh('systemctl is-active basic.target', ok=False, cwd='/')[2] != 0:
            if self.holder.poll() is not None or time.monotonic() > end:
                raise Skip('systemd does not boot in a simulated machine')
            time.sleep(0.1)

    def enter(self, *more):
        """Returns an nsenter command for the machine. Valid only after it is ready; before that, the holder may be
        in the host's namespaces.
        """
        ns, net = f'/proc/{self.holder.pid}/ns', f'/proc/{self.net_of.holder.pid}/ns/net'
        rest = [f'--ipc={ns}/ipc', f'--cgroup={ns}/cgroup'] if self.group or self.cgroups else []
        join = ''.join(f'echo $$ > {group}/init/cgroup.procs; ' for group in self.cgroups)
        prefix = ['sh', '-ec', join + 'exec "$@"', 'sh'] if join else []
        return [*prefix, 'nsenter', f'--mount={ns}/mnt', f'--net={net}', f'--uts={ns}/uts', f'--pid={ns}/pid_for_children',
                *rest, *more]

    def sh(self, text, ok=True, cwd='/srv'):
        """Runs a shell script as root, stopping at the first error. Returns (stdout, stderr, exit status)."""
        env = {k: v for k, v in os.environ.items() if not k.startswith(('CAIRNCTL_', 'XDG_'))}
        env.update(HOME='/root', ETCDCTL_API='3', BUILD=self.site.t.build.name)
        root = [] if self.group or self.cgroups else ['chroot', str(self.base / 'root')]
        command = self.enter(*root, 'bash', '-euo', 'pipefail', '-c', f'cd {cwd}\n{text}')
        try:
            r = subprocess.run(command, env=env, capture_output=True, text=True, errors='replace', timeout=HANG_S,
                               stdin=subprocess.DEVNULL)
        except subprocess.TimeoutExpired as e:
            output = ((e.stdout or b'') + (e.stderr or b'')).decode(errors='replace')
            raise Failed(f'on {self.name}, timed out:\n{text}\n---- output\n{output}') from None
        if ok and r.returncode != 0:
            raise Failed(f'on {self.name}, rc {r.returncode}:\n{text}\n---- stdout\n{r.stdout}---- stderr\n{r.stderr}')
        return r.stdout, r.stderr, r.returncode

    def kill(self, unit='cairn'):
        """Kills the service with SIGKILL, as in a power failure, and keeps it stopped."""
        pid = int(self.sh(f'systemctl show -P MainPID {unit}')[0])
        assert pid > 1, f'{unit} does not run on {self.name}'  # kill 0 would signal the whole process group
        self.sh(f'kill -9 {pid}; systemctl stop {unit}')

    def log(self, unit='cairn'):
        """Returns the log of the service."""
        return self.sh(f'journalctl -u {unit} -o cat --no-pager' if self.group else f'cat /var/log/{unit}.log')[0]


def ip(netns_of, *args):
    """Runs ip(8) in the machine's namespaces. Raises Skip on failure."""
    r = subprocess.run(netns_of.enter('ip', *args), capture_output=True, text=True)
    if r.returncode != 0:
        raise Skip(f'ip {" ".join(args)}: {r.stderr.strip()}')


class Site:
    """The machines of one test plus an admin machine, connected by a bridge. All share /srv.

    With `shares_net`, they share one network namespace and use 127.0.0.1 to 127.0.0.3. `over_repo` is an overlay
    layer applied to the source tree on each machine.
    """

    def __init__(self, t, names=('m1', 'm2', 'm3'), shares_net=False, over_repo=None,
                 has_systemd=OUTER_ENV.get('CAIRN_SYSTEMD') == '1', has_containers=False):
        if os.getuid() != 0 or not all(shutil.which(p) for p in ('unshare', 'nsenter', 'ip', 'openssl', 'make')):
            raise Skip('simulated machines need root, util-linux, iproute2, openssl and make')
        if has_systemd and not os.path.exists('/lib/systemd/systemd'):
            raise Skip('systemd is not installed')
        self.t = t
        self.has_systemd = has_systemd
        self.has_containers = has_containers
        self.shared = t.dir / 'shared'
        self.shared.mkdir()
        self.machines = {}
        self.shares_net = shares_net
        self.over_repo = over_repo
        for name in (ADMIN, *names):
            self.add(name)

    def __getitem__(self, name):
        return self.machines[name]

    def add(self, name):
        self.machines[name] = Machine(self, name)
        if self.shares_net:
            self.machines[name].net_of = self.machines[ADMIN]
        else:
            self.wire(self.machines[name])

    def wire(self, m):
        admin = self.machines[ADMIN]
        if m is admin:
            ip(admin, 'link', 'add', 'br0', 'type', 'bridge')
            ip(admin, 'addr', 'add', ADDRESSES[ADMIN] + '/24', 'dev', 'br0')
            ip(admin, 'link', 'set', 'br0', 'up')
            return
        wire = f'to-{m.name}'
        # The veth peer is placed by PID, which must be visible to the ip process.
        r = subprocess.run(['nsenter', f'--net=/proc/{admin.holder.pid}/ns/net', 'ip', 'link', 'add', wire, 'type', 'veth',
                            'peer', 'name', 'eth0', 'netns', str(m.holder.pid)], capture_output=True, text=True)
        if r.returncode != 0:
            raise Skip(f'cannot create a veth pair: {r.stderr.strip()}')
        ip(admin, 'link', 'set', wire, 'master', 'br0', 'up')
        ip(m, 'addr', 'add', ADDRESSES[m.name] + '/24', 'dev', 'eth0')
        ip(m, 'link', 'set', 'eth0', 'up')

    def everywhere(self, fn, names):
        """Calls fn(machine) concurrently on the named machines. Returns the results or raises the first failure."""
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            return [f.result() for f in [pool.submit(fn, self.machines[n]) for n in names]]
