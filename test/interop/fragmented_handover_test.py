"""Hands a fragmented database from Cairn to another server and back, with crashes in between.

Records of 16 bytes to 600 KB are written, deleted and compacted. Cairn is repeatedly killed with SIGKILL, also while
it shrinks the database file or writes an index file. It restarts from index files. bbolt's consistency check must
pass after each kill.

etcd 3.5, 3.6, 3.7 or an older Cairn then opens the directory unchanged. It must serve all acknowledged writes, and
write, compact and defragment. Cairn then takes over again.

CHURN_OPS    writes on each server (6000)
CHURN_KILLS  kills per phase (4)
"""
import os
import subprocess
import time

import pytest

import reference
from grpc_client import Client

OPS = int(os.environ.get('CHURN_OPS', '6000'))
KILLS = int(os.environ.get('CHURN_KILLS', '4'))
BIG_KEYS, SHRINK_KILLS = 1200, 3 * KILLS


def churn_command(t, client, server, seed, ops):
    return [str(client), '-endpoints', server.endpoint, '-state', str(t.dir / 'state'), '-seed', str(seed),
            '-clients', '20', '-ops', str(ops), 'churn']


def check_file(t, client, server):
    t.run([str(client), 'buckets', str(server.data_dir / 'member/snap/db')])


def kill_rounds(t, client, server, seed):
    for number in range(KILLS):
        load = subprocess.Popen(churn_command(t, client, server, seed + number, 1 << 40), stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True)
        t.processes.append(load)
        first = load.stdout.readline()
        assert first == 'checked\n', f'round {number}: {first}'
        # The delay only varies the time of the kill. Correctness does not depend on it.
        time.sleep(1 + (number * 37 % 100) / 100)
        server.kill()
        out = load.communicate(timeout=60)[0]
        assert load.returncode == 0, f'round {number}: {out[-2000:]}'
        check_file(t, client, server)
        if number + 1 < KILLS:
            server.start()


def put_large_values(server):
    """Writes values that take up most of the file, interleaved with the existing records."""
    Client(server.client_port).fill(b'big/', BIG_KEYS, b'x' * 30000, batch=1)
    assert server.json('get', 'big/', '--prefix', '--keys-only')['count'] == BIG_KEYS


def shrink_rounds(t, client, server):
    """Frees most of the file, then repeatedly kills the member while it releases the space."""
    put_large_values(server)
    t.run(churn_command(t, client, server, 30, OPS // 2))  # these records land after the large values
    server.ctl('del', 'big/', '--prefix')
    server.ctl('compaction', str(server.json('get', 'x')['header']['revision']), '--physical')
    for number in range(SHRINK_KILLS):
        defrag = subprocess.Popen([str(t.bin('cairnctl')), '--endpoints', server.endpoint, 'defrag'],
                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        t.processes.append(defrag)
        # Spread the kills over page relocation, truncation, and the time before and after them.
        time.sleep((number * 37 % 100) / 500)
        server.kill()
        defrag.wait(timeout=60)
        check_file(t, client, server)
        server.start()
    server.ctl('defrag')
    status = server.json('endpoint', 'status')[0]['Status']
    assert status['dbSize'] <= status['dbSizeInUse'] * 1.5 + (1 << 20), status  # 600 KB values need long free extents
    t.run(churn_command(t, client, server, 31, OPS // 10))
    server.kill()
    check_file(t, client, server)


def hand_over(t, client, binary):
    theirs = t.server(binary=binary).start()
    theirs.stop()  # the directory now has this server's compatibility version
    ours = t.server(data_dir=theirs.data_dir, args=['--snapshot-count', '3000', '--index-file-mb', '1'])
    ours.client_port, ours.peer_port = theirs.client_port, theirs.peer_port
    ours.start()
    t.run(churn_command(t, client, ours, 1, OPS))
    kill_rounds(t, client, ours, 10)
    ours.start()
    shrink_rounds(t, client, ours)
    theirs.start()
    t.run(churn_command(t, client, theirs, 2, OPS))
    theirs.ctl('defrag')
    t.run(churn_command(t, client, theirs, 3, OPS // 10))
    theirs.stop()
    check_file(t, client, theirs)
    ours.start()
    t.run(churn_command(t, client, ours, 4, OPS))
    ours.ctl('defrag')
    kill_rounds(t, client, ours, 20)
    theirs.start()
    t.run(churn_command(t, client, theirs, 5, 0))
    theirs.stop()


def hand_over_to_etcd(t, version):
    programs, client = reference.programs(t.build, version), reference.client(t.build)
    hand_over(t, client, programs['etcd'])


@pytest.mark.parametrize('version', ['3.5', '3.6', '3.7'])
def test_churn(t, version):
    hand_over_to_etcd(t, version)


def test_churn_older_cairn(t):
    older = str(t.previous_release())
    client = reference.client(t.build)
    hand_over(t, client, older)
