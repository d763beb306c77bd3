"""Tests the scripts of `make demo` and `make run`."""
import os
import pathlib
import subprocess
import sys

from cairn_test import HANG_S, ROOT


def demo(t, build):
    result = t.run([sys.executable, ROOT / 'tools/setup/demo.py', '--build', build], ok=False, env={'ETCDCTL_ENDPOINTS': 'other:1'})
    assert not [p for p in pathlib.Path('/proc').glob('[0-9]*') if os.path.exists(p / 'cwd/../this-test')]
    return result


def test_demo(t):
    (t.dir / 'this-test').touch()
    out, err, rc = demo(t, t.build)
    assert rc == 0 and out.count('Checked: ') == 4 and 'kind: ConfigMap' in out, out + err
    # Without cairnutl, the last step fails.
    (t.dir / 'partial/bin').mkdir(parents=True)
    for name, target in ('cairn', t.bin('cairn')), ('cairnctl', t.bin('cairnctl')), ('cairnutl', '/bin/false'):
        (t.dir / 'partial/bin' / name).symlink_to(target)
    _, err, rc = demo(t, t.dir / 'partial')
    assert rc == 1 and 'The demo has failed' in err, err


def test_run(t):
    s = t.server()
    command = [sys.executable, ROOT / 'tools/setup/run.py', t.build, *s.command()[1:]]
    with subprocess.Popen(command, cwd=t.dir, stdout=subprocess.PIPE, text=True) as p:
        try:
            lines = [p.stdout.readline() for _ in range(8)]
            assert s.url in lines[0] and t.run(['sh', '-ec', ''.join(lines[3:5])])[0] == 'OK\ngreeting\nhello\n'
            _, err, rc = t.run(command, ok=False)
            assert rc == 1 and 'is in use' in err and '{' not in err, err
        finally:
            p.terminate()
        assert p.wait(HANG_S) == 0 and s.probe('/health')[0] == 0
