# SPDX-License-Identifier: Apache-2.0
"""The pytest options and fixtures of all Python tests."""
import re
import sys

import pytest

import cairn_test


def pytest_addoption(parser):
    parser.addoption('--build', default='build', help='build directory, absolute or relative to the repository')
    parser.addoption('--keep', action='store_true', help='keep the files and logs of failed tests')


@pytest.hookimpl(hookwrapper=True)
def pytest_make_collect_report(collector):
    """Rejects a test file that has no tests or skips itself, which pytest would accept as long as another file has tests."""
    report = (yield).get_result()
    if isinstance(collector, pytest.Module) and report.passed and not report.result:
        report.outcome, report.longrepr = 'failed', f'{collector.nodeid} contains no test'
    elif report.skipped:
        report.outcome, report.longrepr = 'failed', f'{collector.nodeid} skips itself on import; raise Skip in its tests instead'


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """Records a failure in the test's item, where the fixture `t` finds it."""
    if (yield).get_result().failed:
        item.has_failed = True


@pytest.fixture(scope='session')
def build(request):
    """The absolute path of the build directory."""
    return (cairn_test.ROOT / request.config.getoption('--build')).resolve()


@pytest.fixture(scope='module', autouse=True)
def port_reservations():
    """Releases the ports of a file's tests. Each reservation holds a file descriptor."""
    yield
    cairn_test.release_ports()


@pytest.fixture
def t(request, build):
    """A cairn_test.Test: a temporary directory, and processes that are killed when the test ends."""
    test = cairn_test.Test(build, re.sub(r'\W+', '-', request.node.name).strip('-'))
    yield test
    keep = request.config.getoption('--keep') and getattr(request.node, 'has_failed', False)
    test.close(keep)
    if client := sys.modules.get('grpc_client'):  # most files do not need the library
        client.close_clients()
    if keep:
        print(f'kept the files in {test.dir}')
