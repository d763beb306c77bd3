#!/usr/bin/env python3
"""Emulates systemctl on the machines of test/lib/machines.py, where no systemd runs.

It reads the installed unit with its drop-ins and supports what the how-to pages need: enable and disable (with
--now), start, stop, restart, reload, daemon-reload and `show -P` of MainPID and ExecStart. As with Type=notify, a start returns when
the service sends READY=1. Plain `show`, and this program under the name systemd-run, provide what cairnctl needs to read the settings.
"""
import grp
import os
import pathlib
import pwd
import re
import shlex
import signal
import socket
import subprocess
import sys
import time

PATHS = ['/etc/systemd/system', '/run/systemd/system', '/usr/local/lib/systemd/system', '/usr/lib/systemd/system']
STATE = pathlib.Path('/run/units')
HANG_S = 120


class Failed(Exception):
    pass


def unit_file(name):
    for p in PATHS:
        path = pathlib.Path(p) / f'{name}.service'
        if path.exists():
            return path.resolve()
    raise Failed(f'Unit {name}.service not found.')


def settings(path):
    """Returns {key: [values]} from the unit file, followed by its drop-ins."""
    files = [path]
    for p in PATHS:
        files += sorted(pathlib.Path(p, path.name + '.d').glob('*.conf'))
    out = {}
    host = socket.gethostname()
    for f in files:
        for line in f.read_text().splitlines():
            key, eq, value = line.partition('=')
            if eq and not line.startswith('#'):
                for short, text in (('%l', host), ('%H', host), ('%p', path.stem)):
                    value = value.replace(short, text)
                out.setdefault(key.strip(), []).append(value.strip())
    return out


def environment(s):
    """Returns the variables from Environment= and EnvironmentFile=."""
    env = {'PATH': os.environ.get('PATH', '/usr/bin')}
    for value in s.get('Environment', []):
        env.update(word.partition('=')[::2] for word in shlex.split(value))
    for name in s.get('EnvironmentFile', []):
        path = pathlib.Path(name.lstrip('-'))
        if not path.exists():
            if not name.startswith('-'):
                raise Failed(f'{path} does not exist')
            continue
        for line in path.read_text().splitlines():
            if line.strip() and not line.startswith(('#', ';')):
                env.update(word.partition('=')[::2] for word in shlex.split(line))
    return env


def pid_path(path):
    STATE.mkdir(exist_ok=True)
    return STATE / f'{path.stem}.pid'


def running(path):
    """Returns the PID of the service, or None if it is not running."""
    try:
        pid = int(pid_path(path).read_text())
        state = re.search(r'\) (\S)', pathlib.Path(f'/proc/{pid}/stat').read_text()).group(1)
    except (OSError, ValueError):
        return None
    return None if state == 'Z' else pid


def make_directories(s, user):
    for key, base in (('StateDirectory', '/var/lib'), ('RuntimeDirectory', '/run'), ('LogsDirectory', '/var/log')):
        for name in s.get(key, []):
            path = pathlib.Path(base) / name
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(int(s.get(key + 'Mode', ['0755'])[-1], 8))
            os.chown(path, user.pw_uid, user.pw_gid)


def wait_ready(notify, process, log):
    end = time.monotonic() + HANG_S
    notify.settimeout(0.1)
    while time.monotonic() < end:
        try:
            if b'READY=1' in notify.recv(4096):
                return
        except socket.timeout:
            pass
        if process.poll() is not None:
            raise Failed(f'exited with {process.returncode}:\n{log.read_text(errors="replace")[-3000:]}')
    raise Failed(f'did not become ready:\n{log.read_text(errors="replace")[-3000:]}')


def start(path):
    if running(path) is not None:
        return
    s = settings(path)
    user = pwd.getpwnam(s['User'][-1])
    group = grp.getgrnam(s['Group'][-1]).gr_gid if 'Group' in s else user.pw_gid
    make_directories(s, user)
    env, log = environment(s), pathlib.Path(f'/var/log/{path.stem}.log')
    address = STATE / f'{path.stem}.notify'
    STATE.mkdir(exist_ok=True)
    address.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(address))
        address.chmod(0o777)
        command = [os.path.expandvars(w) for w in shlex.split(s['ExecStart'][-1])]
        with open(log, 'ab') as out:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out, cwd='/',
                                       env=dict(env, NOTIFY_SOCKET=str(address)), user=user.pw_uid, group=group,
                                       extra_groups=[], umask=int(s.get('UMask', ['0022'])[-1], 8),
                                       start_new_session=True)
        pid_path(path).write_text(str(process.pid))
        if '--no-block' not in sys.argv:
            wait_ready(notify, process, log)


def stop(path):
    pid = running(path)
    if pid is None:
        return
    os.kill(pid, signal.SIGTERM)
    end = time.monotonic() + HANG_S
    while running(path) is not None:
        if time.monotonic() > end:
            raise Failed(f'{path.name} did not stop')
        time.sleep(0.02)


def links(path):
    """Returns the symbolic links that `enable` creates."""
    names = [path.name, *settings(path).get('Alias', [])]
    return [pathlib.Path('/etc/systemd/system') / n for n in names if n != path.name] + \
        [pathlib.Path('/etc/systemd/system/multi-user.target.wants') / path.name]


def enable(path):
    for link in links(path):
        link.parent.mkdir(parents=True, exist_ok=True)
        if link.exists() and not link.is_symlink():
            raise Failed(f'Failed to enable unit: File {link} already exists.')
        link.unlink(missing_ok=True)
        link.symlink_to(path)


def disable(path):
    for link in links(path):
        if link.is_symlink():  # a unit file with the name of an alias stays
            link.unlink()


def show_all(path):
    s = settings(path)
    print('LoadState=loaded', f'User={s["User"][-1]}', f'Environment={" ".join(s.get("Environment", []))}',
          f'ExecStart={{ argv[]={s["ExecStart"][-1]} ; ignore_errors=no }}', sep='\n')
    for name in s.get('EnvironmentFile', []):
        print(f'EnvironmentFiles={name.lstrip("-")} (ignore_errors={"yes" if name.startswith("-") else "no"})')


def run_transient(args):
    s = {}
    while args[0].startswith('--'):
        key, _, value = args.pop(0).removeprefix('--property=').partition('=')
        s.setdefault(key, []).append(value)
    with open(s['StandardOutput'][-1].removeprefix('file:'), 'w') as out:
        subprocess.run(args, env=environment(s), stdout=out, check=True)


def main():
    if sys.argv[0].endswith('systemd-run'):
        run_transient(sys.argv[1:])
        return
    args = [a for a in sys.argv[1:] if a not in ('--now', '--no-block', '-P', 'MainPID', 'ExecStart')]
    now = '--now' in sys.argv
    verb, units = args[0], [unit_file(u.removesuffix('.service')) for u in args[1:]]
    for path in units:
        if verb == 'enable':
            enable(path)
        if verb == 'disable':
            disable(path)
        if verb == 'show' and '-P' not in sys.argv:
            show_all(path)
        elif verb == 'show':
            print(settings(path)['ExecStart'][-1] if 'ExecStart' in sys.argv else running(path) or 0)
        if verb == 'reload':
            os.kill(running(path), signal.SIGHUP)
        if verb in ('stop', 'restart') or (verb == 'disable' and now):
            stop(path)
        if verb in ('start', 'restart') or (verb == 'enable' and now):
            start(path)
    if verb not in ('enable', 'disable', 'start', 'stop', 'restart', 'reload', 'show', 'daemon-reload'):
        raise Failed(f'{verb}: not supported by this emulation')


if __name__ == '__main__':
    try:
        main()
    except Failed as e:
        sys.exit(f'systemctl: {e}')
