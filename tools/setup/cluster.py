#!/usr/bin/env python3
"""make cluster: runs three local members over TLS until Ctrl-C, and prints how to connect to them.

usage: tools/setup/cluster.py [--build build] [--dir cluster.etcd] [--bin DIR]

Certificates, data and logs are kept in --dir and reused by the next start. The client ports are 2379, 22379 and
32379; the peer ports are 2380, 22380 and 32380. ETCD_* and ETCDCTL_* environment variables are ignored, except those
for the backup:

    ETCD_BACKUP_TO=file:///tmp/backup make cluster
"""
import argparse
import os
import pathlib
import signal
import socket
import subprocess
import sys
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
MEMBERS = [('m1', 2379, 2380), ('m2', 22379, 22380), ('m3', 32379, 32380)]
WAIT_S = 60
# Users often export the variables that this script prints, and the programs reject a setting that is given both as a
# variable and as a flag.
ENV = {k: v for k, v in os.environ.items()
       if not k.startswith(('ETCD_', 'ETCDCTL_')) or k.startswith('ETCD_BACKUP_')} | {'CAIRNCTL_CONFIG': 'none'}


def port_in_use():
    """Returns the first of the cluster's ports that is in use, or None. Another cluster there would pass the health
    check.
    """
    for _, *ports in MEMBERS:
        for port in ports:
            with socket.socket() as s:
                if s.connect_ex(('127.0.0.1', port)) == 0:
                    return port
    return None


def initial_cluster(members):
    return ','.join(f'{name}=https://127.0.0.1:{peer}' for name, _, peer in members)


def command(binary, base, members, name, client, peer):
    certs = base / 'certs'
    return [str(binary), '--name', name, '--data-dir', str(base / f'{name}.etcd'),
            '--listen-client-urls', f'https://127.0.0.1:{client}',
            '--advertise-client-urls', f'https://127.0.0.1:{client}',
            '--listen-peer-urls', f'https://127.0.0.1:{peer}',
            '--initial-advertise-peer-urls', f'https://127.0.0.1:{peer}',
            '--initial-cluster', initial_cluster(members), '--initial-cluster-token', 'cairn-local',
            '--cert-file', str(certs / 'server.crt'), '--key-file', str(certs / 'server.key'),
            '--client-cert-auth', '--trusted-ca-file', str(certs / 'ca.crt'),
            '--peer-cert-file', str(certs / 'peer.crt'), '--peer-key-file', str(certs / 'peer.key'),
            '--peer-client-cert-auth', '--peer-trusted-ca-file', str(certs / 'peer-ca.crt')]


def start(bins, base, members, member, env):
    """The member ends with this process, even after SIGKILL."""
    with open(base / f'{member[0]}.log', 'ab') as log:
        return subprocess.Popen(['setpriv', '--pdeathsig=TERM', *command(bins / 'cairn', base, members, *member)],
                                env=env, stdout=log, stderr=log, start_new_session=True)


def flags(base, members):
    c = base / 'certs'
    return ['--cacert', str(c / 'ca.crt'), '--cert', str(c / 'client.crt'), '--key', str(c / 'client.key'),
            '--endpoints', ','.join(f'https://127.0.0.1:{client}' for _, client, _ in members)]


def wait_healthy(ctl, base, members, processes, ended):
    """Waits until all members are healthy. Returns None on success, or an error message."""
    end = time.monotonic() + WAIT_S
    while time.monotonic() < end:
        if ended:
            return 'stopped before the members were up'
        for (name, _, _), p in zip(members, processes):
            if p.poll() is not None:
                return f'{name} exited with status {p.returncode}: see {base / (name + ".log")}'
        r = subprocess.run([str(ctl), *flags(base, members), 'endpoint', 'health'], env=ENV, capture_output=True,
                           text=True)
        if r.returncode == 0:
            return None
        time.sleep(0.2)
    return 'timed out waiting for the cluster to become healthy:\n' + r.stdout + r.stderr


def print_instructions(bins, base):
    c = base / 'certs'
    print('three members are up; in another shell:\n')
    print(f'  export PATH={bins}:$PATH ETCDCTL_API=3')
    print(f'  export ETCDCTL_CACERT={c}/ca.crt ETCDCTL_CERT={c}/client.crt ETCDCTL_KEY={c}/client.key')
    print('  export ETCDCTL_ENDPOINTS=' + flags(base, MEMBERS)[-1])
    print('  cairnctl endpoint status -w table\n')
    print(f'logs: {base}/m1.log m2.log m3.log; Ctrl-C stops them', flush=True)


def stop(processes):
    for p in processes:
        if p.poll() is None:
            p.send_signal(signal.SIGTERM)
    for p in processes:
        try:
            p.wait(30)
        except subprocess.TimeoutExpired:
            p.kill()
            p.wait()


def create_backup_directory():
    """Creates the directory of a file:// backup repository.

    Members never create it, because a missing directory usually means a missing mount.
    """
    url = ENV.get('CAIRN_BACKUP_TO') or ENV.get('ETCD_BACKUP_TO', '')
    if url.startswith('file:///'):
        try:
            pathlib.Path(url[len('file://'):]).mkdir(mode=0o700, parents=True, exist_ok=True)
        except OSError as e:
            sys.exit(f'cannot create the backup repository {url}: {e.strerror}')


def main():
    ap = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    ap.add_argument('--build', default='build')
    ap.add_argument('--bin', help='directory of cairn and cairnctl (default: <build>/bin)')
    ap.add_argument('--dir', default='cluster.etcd')
    args = ap.parse_args()
    bins = pathlib.Path(args.bin or ROOT / args.build / 'bin').resolve()
    base = pathlib.Path(args.dir).resolve()
    port = port_in_use()
    if port is not None:
        sys.exit(f'127.0.0.1:{port} is in use: another cluster or etcd runs here (ss -ltnp shows it); stop it first')
    subprocess.run([str(ROOT / 'tools/setup/certs.sh'), str(base / 'certs')], check=True)
    create_backup_directory()
    processes = []
    ended = []
    for s in (signal.SIGINT, signal.SIGTERM):
        signal.signal(s, lambda *_: ended.append(1))
    try:
        for member in MEMBERS:
            processes.append(start(bins, base, MEMBERS, member, ENV))
        error = wait_healthy(bins / 'cairnctl', base, MEMBERS, processes, ended)
        if error is not None:
            sys.exit(error)
        print_instructions(bins, base)
        while not ended and all(p.poll() is None for p in processes):
            time.sleep(0.2)
    finally:
        stop(processes)


if __name__ == '__main__':
    main()
