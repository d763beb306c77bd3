#!/usr/bin/env python3
"""make demo: takes the cluster of `make cluster` through a failover, an undelete and a restore, on free ports.

It fails if a step does. The snapshot and the stopped members stay in --dir until the next run.
"""
import argparse
import base64
import contextlib
import fcntl
import json
import os
import pathlib
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading

import cluster

OBJECTS = cluster.ROOT / 'test/data/kube/objects.json'
MARKER = 'created-by-make-demo'
WRITES = 100


def free_members():
    """Tries the ports below those that the kernel gives to outgoing connections."""
    ports = []
    for port in range(2400 + os.getpid() % 1000 * 6, 10000):
        with socket.socket() as s, contextlib.suppress(OSError):
            s.bind(('127.0.0.1', port))
            ports.append(port)
        if len(ports) == 6:
            return [(f'm{i + 1}', ports[2 * i], ports[2 * i + 1]) for i in range(3)]
    sys.exit('found no free ports on 127.0.0.1')


def heading(text):
    print(f'\n\033[1m{text}\033[0m' if sys.stdout.isatty() and not os.environ.get('NO_COLOR') else f'\n== {text}')


def require(condition, text):
    if not condition:
        sys.exit(f'The demo has failed. This is not true: {text}')
    print(f'Checked: {text}')


class Demo:
    def __init__(self, bins):
        self.bins, self.base, self.members, self.processes = bins, pathlib.Path(), free_members(), []
        flags = cluster.flags(self.base, self.members)
        self.settings = {f'ETCDCTL_{name[2:].upper()}': value for name, value in zip(flags[::2], flags[1::2])}
        self.env = {k: v for k, v in cluster.ENV.items() if not k.startswith(('CAIRN_', 'ETCD'))}

    def run(self, command, check=True, **options):
        env = self.env | self.settings | {'PATH': f'{self.bins}:{os.environ["PATH"]}'}
        return subprocess.run(['bash', '-eo', 'pipefail', '-c', command], env=env, check=check, timeout=cluster.WAIT_S, **options)

    def show(self, command):
        print(f'$ {command}')
        self.run(command, stderr=subprocess.STDOUT)

    def query(self, arguments):
        return json.loads(self.run(f'cairnctl {arguments} -w json', stdout=subprocess.PIPE).stdout)

    def contents(self, prefix):
        return {base64.b64decode(kv['key']).decode(): kv['value'] for kv in self.query(f'get {prefix} --prefix').get('kvs', [])}

    def start(self):
        """Starts the members that do not run."""
        for i, member in enumerate(self.members):
            if i == len(self.processes) or self.processes[i].poll() is not None:
                print(f'$ cairn --name {member[0]} --data-dir {member[0]}.etcd ... &')
                self.processes[i:i + 1] = [cluster.start(self.bins, self.base, self.members, member, self.env)]
        if error := cluster.wait_healthy(self.bins / 'cairnctl', self.base, self.members, self.processes, ()):
            sys.exit(error)

    def kill(self, *processes):
        self.show('kill -9 ' + ' '.join(str(p.pid) for p in processes))
        for p in processes:
            p.wait()

    def load(self):
        heading('1. Start three members over TLS, and load Kubernetes objects')
        subprocess.run([cluster.ROOT / 'tools/setup/certs.sh', 'certs'], check=True)
        self.start()
        print('$ export', *(f'{name}={value}' for name, value in self.settings.items()))
        self.objects = json.loads(OBJECTS.read_text())
        print(f'$ cairnctl put KEY < OBJECT    # for {len(self.objects)} objects that kube-apiserver has written')
        for key, value in self.objects.items():
            self.run(f'cairnctl put {shlex.quote(key)}', input=base64.b64decode(value), stdout=subprocess.DEVNULL)

    def fail_over(self):
        heading('2. Kill the leader while a client writes')
        url = next(row['Endpoint'] for row in self.query('endpoint status') if row['Status']['leader'] == row['Status']['header']['member_id'])
        leader = next(i for i, (_, port, _) in enumerate(self.members) if url.endswith(f':{port}'))
        acknowledged, is_halfway = set(), threading.Event()

        def write():
            for i in range(1, WRITES + 1):
                if self.run(f'cairnctl put /demo/{i} x', check=False, capture_output=True).returncode == 0:
                    acknowledged.add(f'/demo/{i}')
                if i == WRITES // 2:
                    is_halfway.set()
        print(f'$ for i in $(seq {WRITES}); do cairnctl put /demo/$i x; done &')
        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        is_halfway.wait(cluster.WAIT_S)
        self.kill(self.processes[leader])
        writer.join(cluster.WAIT_S)
        require(f'/demo/{WRITES}' in acknowledged and acknowledged <= self.contents('/demo/').keys(),
                f'writes continue without {self.members[leader][0]}, and all {len(acknowledged)} acknowledged ones exist.')
        self.start()

    def save(self):
        heading('3. Save a snapshot, and read an object from the file')
        self.saved = self.contents('/')
        self.show('cairnctl snapshot save snapshot.db')
        self.show('cairnctl get --source snapshot.db /registry/configmaps/prod/settings --decode')

    def undelete(self):
        heading('4. Delete the namespace prod, and undelete it')
        self.show("cairnctl get /registry/ --prefix --keys-only | grep -E '/prod(/|$)' | xargs -n 1 cairnctl del | wc -l")
        require('/registry/namespaces/prod' not in self.contents('/registry/'), 'the namespace is gone.')
        self.show('cairnctl undelete --source snapshot.db --namespace prod --apply')
        require(self.contents('/registry/') == self.objects, f'all {len(self.objects)} objects are as before.')

    def restore(self):
        heading('5. Lose all data, and restore the snapshot')
        self.kill(*self.processes)
        self.show('rm -rf m1.etcd m2.etcd m3.etcd')
        self.settings['MEMBERS'] = cluster.initial_cluster(self.members)
        print(f'$ MEMBERS={self.settings["MEMBERS"]}')
        for name, _, peer in self.members:
            self.show(f'cairnutl snapshot restore snapshot.db --name {name} --initial-advertise-peer-urls https://127.0.0.1:{peer} \\\n'
                      '    --initial-cluster $MEMBERS --initial-cluster-token restored --bump-revision 1000000000 --mark-compacted')
        self.start()
        self.show('cairnctl get /registry/pods/ --prefix --keys-only | grep .')
        require(self.contents('/') == self.saved, f'all {len(self.saved)} keys and their values are those of the snapshot.')
        self.show('cairnctl put /demo/restored yes')
        for _, port, _ in self.members:
            self.query(f'get /demo/restored --endpoints=https://127.0.0.1:{port}')


def lock(path):
    try:
        fcntl.flock(os.open(path, os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit(f'another demo runs in {path.parent}')


def enter(directory):
    if (directory / MARKER).exists():
        lock(directory / MARKER)
        shutil.rmtree(directory)
    elif directory.exists():
        sys.exit(f'{directory} is not from an earlier demo. Move it, or choose another directory with ARGS=--dir=NAME')
    directory.mkdir()
    lock(directory / MARKER)
    os.chdir(directory)


def main():
    ap = argparse.ArgumentParser(description=__doc__)
    ap.add_argument('--build', default='build')
    ap.add_argument('--dir', type=pathlib.Path, default='demo.etcd')
    args = ap.parse_args()
    sys.stdout.reconfigure(line_buffering=True)
    for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, lambda *_: sys.exit('The demo was interrupted.'))
    demo = Demo(cluster.ROOT / args.build / 'bin')
    try:
        enter(args.dir)
        for step in demo.load, demo.fail_over, demo.save, demo.undelete, demo.restore:
            step()
    except (OSError, subprocess.SubprocessError) as e:
        sys.exit(f'The demo has failed: {e}\nAny logs are in {args.dir}.')
    finally:
        cluster.stop(demo.processes)
    print(f'\nAll steps have passed, and the members are stopped. To browse the snapshot:\n'
          f'  {args.build}/bin/cairnctl console --source {args.dir}/snapshot.db')


if __name__ == '__main__':
    main()
