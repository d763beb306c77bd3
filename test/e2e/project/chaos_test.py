"""The short form of `make chaos`: one run with the self-test of the checkers, and the cleanup after a signal."""
import os
import pathlib
import re
import signal
import subprocess

import pytest

from cairn_test import PROXY_ENV, Skip, environment, until

SOURCE = pathlib.Path(__file__).resolve().parents[2] / 'chaos'
UNSUPPORTED = 3  # exit status
RUN_TIMEOUT_S = 600  # above the test's own limit for a hang, so that its report explains the failure


@pytest.fixture(scope='module')
def chaos(build):
    if os.getuid() != 0:
        raise Skip('network namespaces need root')
    if not os.path.exists('/dev/loop-control'):
        raise Skip('this kernel or container does not support loop devices')
    program = build.resolve() / 'chaos' / 'chaos'
    subprocess.run(['go', 'build', '-o', str(program), '.'], cwd=SOURCE, check=True, env=environment(PROXY_ENV))
    return [str(program), '-bin', str(build.resolve() / 'bin')]


def start(t, chaos, *args):
    process = subprocess.Popen([*chaos, '-out', str(t.dir / 'report'), *args], stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True)
    t.processes.append(process)
    return process


def skip_if_unsupported(process, output):
    if process.returncode == UNSUPPORTED and 'cannot create namespaces' in output:
        raise Skip('this kernel or container does not support network namespaces')


def test_short_run_passes_and_checkers_detect_planted_faults(t, chaos):
    process = start(t, chaos, '-seed', '1', '-duration', '15s', '-self-test')
    output = process.communicate(timeout=RUN_TIMEOUT_S)[0]
    skip_if_unsupported(process, output)
    assert process.returncode == 0, output
    assert 'PASS  linearizability detects: stale read' in output and 'result: PASS' in output, output
    assert (t.dir / 'report/timeline.svg').read_text().startswith('<svg')


def read(path):
    """Returns '' if the file does not exist, or if its process or device has gone."""
    try:
        return pathlib.Path(path).read_text()
    except OSError:
        return ''


def children(pid):
    return [int(stat.parent.name) for stat in pathlib.Path('/proc').glob('[0-9]*/stat')
            if read(stat).rpartition(')')[2].split()[1:2] == [str(pid)]]


def loop_attachment(device):
    """Identifies the current use of a loop device, which other programs may reuse. Returns '' if it is free."""
    return read(f'/sys/block/{device}/loop/backing_file') and read(f'/sys/block/{device}/diskseq')


@pytest.mark.nightly
@pytest.mark.parametrize('signal_number', [signal.SIGTERM, signal.SIGKILL], ids=['SIGTERM', 'SIGKILL'])
def test_signal_during_a_freeze_leaves_nothing(t, chaos, signal_number):
    process = start(t, chaos, '-only', 'disk-frozen', '-duration', '5m')
    until('a frozen disk', lambda: process.poll() is not None or 'begin disk-frozen' in read(t.dir / 'report/m1.log'))
    if process.returncode is not None:
        output = process.stdout.read()
        skip_if_unsupported(process, output)
        raise AssertionError(output)
    [sandbox] = children(process.pid)
    members = children(sandbox)
    devices = re.findall(r'^/dev/(loop\d+) /run/chaos/', read(f'/proc/{sandbox}/mounts'), re.M)
    attachments = {device: loop_attachment(device) for device in devices}
    assert len(members) >= 3 and len(devices) >= 3 and all(attachments.values()), (members, attachments)

    process.send_signal(signal_number)
    assert process.wait(RUN_TIMEOUT_S) == (130 if signal_number == signal.SIGTERM else -signal.SIGKILL)
    until('the members exit', lambda: not any(read(f'/proc/{pid}/stat') for pid in members))
    until('the loop devices are released', lambda: all(loop_attachment(d) != a for d, a in attachments.items()))
