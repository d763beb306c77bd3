"""Tests crash reports and core dumps (docs/troubleshooting/crashes.md)."""
import os
import pathlib
import re
import resource
import signal

import pytest

from cairn_test import HANG_S, ROOT, Skip


def symbolize(t, program, log):
    """Checks the report's version and build ID, and runs the documented command on its frames."""
    build_id = re.search(r'Build ID: (\w+)', t.run(['readelf', '-n', str(program)])[0])[1]
    assert re.search(rf'fatal signal SIG.*; version \d+\.\d+\.\d+ \w+, build ID {build_id}\.', log), log
    (t.dir / 'crash.log').write_text(log)
    t.run(['objcopy', '--only-keep-debug', str(program), 'cairn.debug'])
    command = re.search(r'sed .*addr2line.*', (ROOT / 'docs/troubleshooting/crashes.md').read_text())[0]
    return t.run(['sh', '-c', command])[0]


@pytest.mark.parametrize('thread', ['main', 'worker'])
@pytest.mark.parametrize('how', ['fault', 'overflow', 'assertion'])
def test_report_names_the_function(t, thread, how):
    program = t.build / 'test/unit/os/crasher'
    _, log, rc = t.run([str(program), thread, how], ok=False)
    assert -rc == (signal.SIGABRT if how == 'assertion' else signal.SIGSEGV), log
    assert re.search(r'crash_here at .*crasher\.c:\d+', symbolize(t, program, log))


def test_watchdog_reports_the_event_loop(t):
    s = t.server().start()
    s.process.send_signal(signal.SIGABRT)
    assert s.process.wait(HANG_S) == -signal.SIGABRT
    assert 'os_loop_run' in symbolize(t, s.binary, s.log())


@pytest.mark.parametrize('traceback', ['all', 'crash'])
def test_core_dump_only_on_request(t, traceback):
    if (pathlib.Path('/proc/sys/kernel/core_pattern').read_text()[0] in '|/@'
            or resource.getrlimit(resource.RLIMIT_CORE)[1] != resource.RLIM_INFINITY):
        raise Skip('this machine does not write core dumps to the working directory')
    s = t.server()
    s.env['GOTRACEBACK'] = traceback
    pid = s.start().process.pid
    # A piped core_pattern ignores the limit, so the result must not depend on it.
    before = resource.prlimit(pid, resource.RLIMIT_CORE, (resource.RLIM_INFINITY,) * 2)
    assert (before[0] == 1) == (traceback != 'crash')
    s.process.send_signal(signal.SIGSEGV)
    code = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT).si_code
    assert code == (os.CLD_DUMPED if traceback == 'crash' else os.CLD_KILLED)
