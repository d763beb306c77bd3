# SPDX-License-Identifier: Apache-2.0
"""Tests that `make run` and `make test` work for an ordinary user on a fresh Debian testing, with its newer compiler."""
import os
import subprocess

from cairn_test import PROXY_ENV, ROOT, Skip, environment

BUILD_S = 3600
# Ending the first process of the PID namespace ends all others.
ENTER = '''
mount -t proc proc "$0/proc"
mount --rbind /dev "$0/dev"
exec chroot "$0" setpriv --reuid=user --regid=user --init-groups env HOME=/home/user PATH=/usr/bin sh -c "cd ~/cairn && $1"
'''


def create_root(t):
    if os.getuid() != 0:
        raise Skip('chroot needs root')
    root = t.dir / 'root'
    t.run(['debootstrap', '--variant=minbase', '--include=make,sudo', 'testing', root], env=PROXY_ENV, timeout=BUILD_S)
    t.run(['chroot', root, 'useradd', '--create-home', 'user'])
    (root / 'etc/sudoers.d/user').write_text('Defaults env_keep += "http_proxy"\nuser ALL=(ALL) NOPASSWD: ALL\n')
    t.run(['sh', '-c', 'mkdir "$1" && cd "$0" && git ls-files -z | tar -c --null -T - | tar -x -C "$1"', ROOT, root / 'home/user/cairn'])
    t.run(['chroot', root, 'chown', '-R', 'user:', '/home/user'])
    return root


def as_user(root, script):
    return ['unshare', '--mount', '--pid', '--kill-child', 'sh', '-ec', ENTER, root, script]


def test_make_run_and_make_test(t):
    root, s = create_root(t), t.server()
    flags = f'--listen-client-urls={s.url} --advertise-client-urls={s.url} --listen-peer-urls=http://127.0.0.1:{s.peer_port}'
    with open(s.log_path, 'wb') as log:
        s.process = subprocess.Popen(as_user(root, f'make run ARGS="{flags}"'), stdout=log, stderr=log, env=environment(PROXY_ENV))
    t.processes.append(s.process)
    s.until('the member is ready', lambda: 'true' in s.probe('/health')[1], BUILD_S)
    assert not (root / 'usr/include/cmocka.h').exists()
    t.run(as_user(root, f'build/bin/cairnctl --endpoints={s.endpoint} put a 1'))
    t.run(as_user(root, 'tools/setup/deps.sh test'), env=PROXY_ENV, timeout=BUILD_S)
    (root / 'etc/sudoers.d/user').unlink()  # nothing is missing now
    out = t.run(as_user(root, 'make test CI=true'), env=PROXY_ENV, timeout=BUILD_S)[0]
    print(out[out.rindex('\nunit '):])
