"""Runs the command blocks of README.md unchanged. Lines that start with "$ " run in one shell, in a private network
namespace because they use etcd's ports. The output must match what the README shows. Requires root.
"""
import re
import subprocess
import sys

from cairn_test import HANG_S, ROOT, Skip

README = (ROOT / 'README.md').read_text()
GET_GREETING = 'build/bin/cairnctl get greeting -w json'
# Substitutes for `make run` in a second shell, for Ctrl-C in that shell, and for the user waiting for startup.
START_SERVER, STOP_SERVER = 'build/bin/cairn &', 'kill -INT $!; wait'
IS_UP = 'until build/bin/cairnctl endpoint health; do sleep 0.1; done'


def commands():
    """Returns [command, expected output lines] pairs in order."""
    out = []
    for line in re.findall(r'^    (?!- )(.*)$', re.sub(r'```.*?```', '', README, flags=re.S), re.M):
        if line.startswith('$ '):
            out.append([line[2:], []])
        elif out and line:
            out[-1][1].append(line)
    return out


def shell(t, typed):
    """Runs the lines in one shell with job control. Returns (output, exit status) for each."""
    script = 'set -m\nip link set lo up || exit 99\n'
    script += ''.join(f'{line}\necho "@@ $?"\n' for line in typed)
    script += 'kill $(jobs -p); wait\n'
    (t.dir / 'build').symlink_to(t.build)
    with open(t.dir / 'log', 'w') as log:
        p = subprocess.Popen(['unshare', '--net', '--pid', '--fork', '--kill-child', 'bash', '-c', script], cwd=t.dir,
                             stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log, text=True)
        t.processes.append(p)
        out, _ = p.communicate(timeout=HANG_S)
    log = (t.dir / 'log').read_text()
    if p.returncode == 99 or 'unshare' in log:
        raise Skip(f'cannot create a network namespace: {log.strip()}')
    results = re.findall(r'(.*?)@@ (\d+)\n', out, re.S)
    assert len(results) == len(typed), f'{out}\n{log[-2000:]}'
    return [(text, int(rc)) for text, rc in results]


def test_session(t):
    blocks = commands()
    assert len(blocks) >= 7, blocks
    typed = []  # [line, expected output lines]
    for line, below in blocks:
        if 'snapshot restore' in line:
            # This write follows the backup, so the restored member must not have it.
            typed += [['build/bin/cairnctl put greeting later', []], [GET_GREETING, []], [STOP_SERVER, []]]
        typed.append([line, below])
        if line.endswith('&'):
            typed.append([IS_UP, []])
    typed = [[START_SERVER, []], [IS_UP, []], *typed, [GET_GREETING, []]]
    results = shell(t, [line for line, _ in typed])
    for (line, below), (text, rc) in zip(typed, results):
        assert rc == 0, f'{line}: {rc}\n{text}'
        assert not below or text.split() == ' '.join(below).split(), f'{line}: {text}'
    before, after = (int(re.search(r'"revision":(\d+)', text)[1]) for (line, _), (text, _) in zip(typed, results) if line == GET_GREETING)
    assert after > before + 900_000_000, (before, after)


def test_standby(t):
    """Runs the two blocks of "Try it beside etcd" against real etcd, which then reads the snapshot."""
    etcd = t.reference('3.7')
    t.run([str(ROOT / 'tools/setup/certs.sh'), '.'])
    start, check = re.findall(r'```sh\n(.*?)```', README, re.S)
    source = 'https://127.0.0.1:12379'
    client = f'build/bin/cairnctl --endpoints={source} --cacert=ca.crt --cert=client.crt --key=client.key'
    typed = [f'{etcd["etcd"]} --listen-client-urls={source} --advertise-client-urls={source} --listen-peer-urls=http://127.0.0.1:12380 '
             '--cert-file=server.crt --key-file=server.key --client-cert-auth --trusted-ca-file=ca.crt &',
             f'until {client} put a 1; do sleep 0.1; done',
             start.removeprefix('make programs\n').replace('https://etcd1:2379', source).rstrip() + ' &', IS_UP,
             *check.splitlines(), f'{etcd["etcdutl"]} snapshot status snapshot.db -w json']
    results = shell(t, typed)
    assert all(rc == 0 for _, rc in results) and '"revision":2,' in results[-1][0], results


def test_cluster(t):
    """`make cluster` works in a shell that has its exported variables set. A second one reports that the ports are
    in use.
    """
    start = f'{sys.executable} {ROOT}/tools/setup/cluster.py --bin build/bin --dir cluster.etcd'
    results = shell(t, [
        'export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCD_NAME=other CAIRN_BACKUP_TO=file://$PWD/new/backup',
        f'{start} > first & until grep -q "members are up" first; do kill -0 $! || break; sleep 0.1; done',
        f'{start} 2>&1',
        'kill -TERM $!; wait $!; cat first'])
    text, rc = results[2]
    assert rc == 1 and '127.0.0.1:2379 is in use' in text, (rc, text)
    assert 'three members are up' in results[3][0], results
    assert list(t.dir.glob('**/new/backup'))


def test_make_targets_exist(t):
    """Every `make TARGET` in the README exists in the Makefile."""
    verbs = set(re.findall(r'(?:^    |`|=\S+ )make ([a-z][a-z-]*)', README, re.M))
    known = set(re.findall(r'^([a-z][a-z-]*):', (ROOT / 'Makefile').read_text(), re.M))
    assert {'run', 'test'} <= verbs <= known, verbs - known


def test_named_tests_exist(t):
    assert all((ROOT / name).exists() or any((ROOT / 'test/e2e').rglob(name)) for name in re.findall(r'[\w/]+_test\.py', README))


def test_length(t):
    """The list of faults that the next release is to fix is temporary, and does not count."""
    lasting = re.sub(r'^Known problems that .*?(?=^## )', '', README, flags=re.M | re.S)
    assert len(lasting.splitlines()) <= 150, 'README.md is limited to 150 lines; move details to docs/'
