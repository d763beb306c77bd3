"""Tests `make bench` and its load generator: every workload gets correct responses and advances the revision as
expected, and a benchmark runs to its result. No test judges a time.
"""
import json
import re
import socket
import ssl
import struct
import subprocess
import sys

import pytest

from cairn_test import HANG_S, ROOT
from cluster import Cluster

pytestmark = pytest.mark.nightly

KEYS, BATCH = 600, 50


def load(t, server, op, *extra, ok=True):
    out, err, rc = t.run([str(t.build / 'test' / 'bench' / 'cairn_load'), '--endpoints', server.endpoint,
                          '--op', op, '--connections', '3', '--streams', '4', '--keys', str(KEYS),
                          '--limit', '100', '--batch', str(BATCH), *extra], ok=ok)
    return json.loads(out), err, rc


def revision(server):
    return server.json('get', 'x')['header']['revision']


def test_every_load(t):
    server = t.server().start()
    load(t, server, 'fill', '--count', str(KEYS // BATCH))
    count = server.json('get', 'key/', '--prefix', '--keys-only')['count']
    assert count == KEYS, count
    for op, writes in (('put', 500), ('get', 0), ('get-serializable', 0), ('list', 0), ('delete', 500)):
        before = revision(server)
        got = load(t, server, op, '--count', '500')[0]
        assert got['ops'] == 500 and got['errors'] == 0, got
        assert got['p50_us'] <= got['p99_us'] <= got['p999_us'] <= got['max_us'], got
        assert revision(server) - before == writes, op
    assert load(t, server, 'txn', '--count', '500', '--prefix', 'txn/')[0]['errors'] == 0
    assert load(t, server, 'mixed', '--count', '500')[0]['errors'] == 0


def test_wrong_responses_are_reported(t):
    server = t.server().start()
    got, err, rc = load(t, server, 'get', '--count', '20', ok=False)
    assert rc == 1 and got['errors'] == 20 and 'answers were wrong' in err, (rc, got, err)


def test_failed_tls_write_is_reported(t):
    """The server resets the first connection before it accepts the second, so the generator's first write fails."""
    certs = Cluster(t, 1, is_tls=True).certs
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certs / 'server.crt', certs / 'server.key')
    context.num_tickets = 0  # the generator may exit before a ticket could be sent
    with socket.create_server(('127.0.0.1', 0)) as listener:
        listener.settimeout(HANG_S)
        command = [str(t.build / 'test' / 'bench' / 'cairn_load'), '--op', 'put', '--connections', '2',
                   '--endpoints', f'127.0.0.1:{listener.getsockname()[1]}', '--cacert', str(certs / 'ca.crt')]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as generator:
            try:
                with context.wrap_socket(listener.accept()[0], server_side=True) as first:
                    first.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack('ii', 1, 0))
                with context.wrap_socket(listener.accept()[0], server_side=True):
                    err = generator.communicate(timeout=HANG_S)[1]
            finally:
                generator.kill()
    assert generator.returncode == 1 and 'the TLS connection failed' in err, (generator.returncode, err)


def test_invalid_options_are_reported(t):
    program = str(t.build / 'test' / 'bench' / 'cairn_load')
    assert 'OP: put get ' in t.run([program, '--help'])[0]
    _, err, rc = t.run([program, '--endpoints', '127.0.0.1:1', '--op', 'put', '--secs', 'abc'], ok=False)
    assert rc != 0 and '--secs' in err, err


def test_benchmark_selection(t):
    bench = [sys.executable, str(ROOT / 'test' / 'bench' / 'bench.py'), '--list']
    name = 'put 256 B 1 x 1 small store'
    assert t.run([*bench, '--only', name])[0].splitlines() == [name]
    assert len(t.run([*bench, '--only', 'put 256 B 1 x 1'])[0].splitlines()) > 1
    assert not any(line.startswith('abuse') for line in t.run([*bench, '--quick'])[0].splitlines())
    for flag, value in ('--only', 'no such row'), ('--beside', str(t.dir)), ('--pairs', '0'), ('--table', str(t.dir / 'no' / 'x')):
        _, err, rc = t.run([*bench, flag, value], ok=False)
        assert rc == 2 and flag in err.splitlines()[-1], err


def test_benchmark_prints_a_result(t):
    """Runs one short row, with our own server as the baseline."""
    name, table = 'put 256 B 1 x 1 small store', t.dir / 'table.md'
    out = t.run([sys.executable, str(ROOT / 'test' / 'bench' / 'bench.py'), '--build', str(t.build),
                 '--beside', str(t.bin('cairn')), '--only', name, '--pairs', '1', '--secs', '0.2', '--rt', 'never',
                 '--table', str(table)])[0]
    assert re.search(rf'^{name}: rate [\d.]+x, mean [\d.]+x', out, re.M), out
    assert re.findall(r'^  (\w+) +\d+/s  mean ', out, re.M) == ['older', 'cairn'], out
    assert f'| {name} | ' in table.read_text()
