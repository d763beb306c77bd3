"""Runs the command blocks of README.md unchanged. They use etcd's ports, so root puts them into a private network namespace."""
import re
import shlex
import shutil
import subprocess
import sys

from cairn_test import HANG_S, ROOT, Skip

README = (ROOT / 'README.md').read_text()
AS_USER = 'setpriv --reuid=65534 --regid=65534 --clear-groups env -i PATH=/usr/bin:/bin CAIRNCTL_CONFIG=none sh -c '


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
        out, _ = p.communicate(timeout=3 * HANG_S)
    log = (t.dir / 'log').read_text()
    if p.returncode == 99 or 'unshare' in log:
        raise Skip(f'cannot create a network namespace: {log.strip()}')
    results = re.findall(r'(.*?)@@ (\d+)\n', out, re.S)
    assert len(results) == len(typed), f'{out}\n{log[-2000:]}'
    return [(text, int(rc)) for text, rc in results]


def test_blocks_for_an_ordinary_user(t):
    """The user has a tree with built programs. test/package/debian_testing_test.py covers the build and `make test`."""
    tree = t.dir / 'tree'
    for name in 'tools/setup', 'test/data/kube':
        shutil.copytree(ROOT / name, tree / name)
    (tree / 'build/bin').mkdir(parents=True)
    for name in 'cairn', 'cairnctl', 'cairnutl':
        shutil.copy(t.bin(name), tree / 'build/bin')
    shutil.copy(ROOT / 'Makefile', tree)
    typed = ['chmod 755 .; chown -R 65534 tree; cd tree']
    for line in ''.join(re.findall(r'```sh\n(.*?)```', README, re.S)).splitlines():
        typed.append(AS_USER + shlex.quote('exec ' + re.sub('^make ', 'make -o quiet-programs ', line)))
        if line.startswith('make run'):
            typed[-1] += ' > out & until grep -q "second shell" out; do kill -0 $! || break; sleep 0.1; done'
    results = shell(t, typed)
    assert all(rc == 0 for _, rc in results), (results, (t.dir / 'log').read_text())
    for expected in 'All steps have passed', 'greeting\nhello', 'kind: Deployment', '9 to add', 'rebuilt, no loss detected':
        assert any(expected in text for text, _ in results), (expected, results)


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
    verbs = set(re.findall(r'(?:^|`|=\S+ )make ([a-z][a-z-]*)', README, re.M))
    known = set(re.findall(r'^([a-z][a-z-]*):', (ROOT / 'Makefile').read_text(), re.M))
    assert {'run', 'test'} <= verbs <= known, verbs - known


def test_length(t):
    assert len(README.splitlines()) <= 120, 'move details to docs/'
