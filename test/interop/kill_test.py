"""Kills the server with SIGKILL under load, KILL_ROUNDS times (default 20).

After each restart, every acknowledged put must be present, and no value that was never sent.
"""
import os
import subprocess
import time

import reference

ROUNDS = int(os.environ.get('KILL_ROUNDS', '20'))


def test_acknowledged_writes_survive_kill_9(t):
    client = reference.client(t.build)
    s = t.server(args=['--snapshot-count', '3000', '--index-file-mb', '1']).start()
    last = ''
    for number in range(ROUNDS):
        load = subprocess.Popen([str(client), '-endpoints', s.endpoint, '-state', str(t.dir / 'state'),
                                 '-clients', '40', 'torture'],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        t.processes.append(load)
        first = load.stdout.readline()  # an earlier kill would block the client's initial check
        assert first == 'checked\n', f'round {number}: {first}'
        # The delay only varies the time of the kill. Correctness does not depend on it.
        time.sleep(0.2 + (number * 37 % 100) / 200)
        s.kill()
        out = load.communicate(timeout=60)[0]
        assert load.returncode == 0, f'round {number}: {out[-2000:]}'
        last = out.strip().splitlines()[-1]
        s.start()
    print(f'{ROUNDS} kills, {last}')
