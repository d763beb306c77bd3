#!/usr/bin/env python3
"""make run: builds the programs and runs one member until Ctrl-C. The full logs go to files.

usage: tools/setup/run.py BUILD --only-build | BUILD [FLAGS OF THE SERVER]
"""
import json
import os
import pathlib
import re
import select
import signal
import socket
import subprocess
import sys

LOGS = pathlib.Path('build-logs')
LINES_AFTER_A_FAILURE = 20
OTHER_PORTS = ('  make run ARGS="--listen-client-urls=http://127.0.0.1:3379 --advertise-client-urls=http://127.0.0.1:3379 '
               '--listen-peer-urls=http://127.0.0.1:3380"')


def build(directory):
    """Shows one line of progress on a terminal, and otherwise every tenth of the work."""
    path, shown = LOGS / 'build.log', 0
    command = ['make', '--no-print-directory', 'programs', f'BUILD={directory}']
    if not os.path.exists(f'{directory}/bin/cairn'):
        print(f'The first build takes one to three minutes on two cores. Its log is {path}.', flush=True)
    with open(path, 'w') as log, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors='replace') as make:
        for line in make.stdout:
            log.write(line)
            step = re.match(r'\[(\d+)/(\d+)\] (Compiling|Linking)', line)
            percent = 100 * int(step[1]) // int(step[2]) if step else 0
            if percent >= shown + (1 if sys.stdout.isatty() else 10):
                shown = percent
                print(f'Building: {percent} %', end='\r' if sys.stdout.isatty() else '\n', flush=True)
    if make.returncode != 0:
        sys.exit('\n'.join([*path.read_text().splitlines()[-LINES_AFTER_A_FAILURE:], f'The build has failed. See {path}.']))


def print_instructions(directory, flags, log):
    if 'ETCD_CONFIG_FILE' in os.environ or any('-config-file' in flag for flag in flags):
        print(f'Cairn listens on the URLs of its configuration file. Its log is {log}. Ctrl-C stops it.', flush=True)
        return
    given = re.findall(r'-listen-client-urls[= ](\S+)', ' '.join(flags))
    url = given[-1] if given else os.environ.get('ETCD_LISTEN_CLIENT_URLS')
    ctl = f'{directory}/bin/cairnctl' + (f' --endpoints={url}' if url else '')
    print(f'Cairn listens on {url or "http://127.0.0.1:2379"}. Its log is {log}. Ctrl-C stops it.\nIn a second shell, try:\n',
          *(f'  {ctl} {command}' for command in ('put greeting hello', 'get greeting', 'console')),
          '\n`make demo` shows a failover, an undelete and a restore.', sep='\n', flush=True)


def failure_of(log, start):
    lines = log.read_bytes()[start:].decode(errors='replace').splitlines()
    try:
        last = json.loads(lines[-1])
        return [str(last[field]) for field in ('msg', 'error', 'next') if field in last]
    except (IndexError, ValueError):
        return lines[-LINES_AFTER_A_FAILURE:]


def serve(directory, flags):
    """The member reports its readiness as it would to systemd. A port could be another server's."""
    path, name, stops = LOGS / 'cairn.log', f'cairn-run-{os.getpid()}', []
    with open(path, 'a') as log, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        start = log.tell()
        notify.bind(f'\0{name}')
        member = subprocess.Popen([f'{directory}/bin/cairn', *flags], stderr=log, env=os.environ | {'NOTIFY_SOCKET': f'@{name}'})

        def stop(number, _):
            stops.append(number)
            member.terminate()
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            signal.signal(number, stop)
        while member.poll() is None:
            if select.select([notify], [], [], 0.1)[0] and b'READY=1' in notify.recv(4096):
                print_instructions(directory, flags, path)
    if member.returncode != 0 and not stops:
        sys.exit('\n'.join([*failure_of(path, start), f'The member has stopped. See {path}. To pass flags, such as other ports:', OTHER_PORTS]))


if __name__ == '__main__':
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    LOGS.mkdir(exist_ok=True)
    if sys.argv[2:] == ['--only-build']:
        build(sys.argv[1])
    else:
        serve(sys.argv[1], sys.argv[2:])
