# SPDX-License-Identifier: Apache-2.0
"""Short forms of the faults of `make gray-failures`, for the fixes that need a real resolver, firewall or pipe.

Slow disks, slow transfers, a vanished leader and a paused member have unit tests with simulated time.
"""
import contextlib
import os
import signal
import socket

import pytest

import gray_failures
import name_server
from api import KV
from cairn_test import free_port, until
from gray_failures import Lab
from grpc_client import Client


@pytest.fixture
def stack(t):
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.mark.nightly
def test_late_dns_answers_are_used(t, stack):
    assert gray_failures.first_name_server_silent(Lab(t, stack)).startswith('back')


def test_a_silent_name_delays_no_other(t, stack):
    lab = Lab(t, stack)
    lab.leader.env['RES_OPTIONS'] = 'timeout:30 attempts:5'  # longer than the test waits
    assert gray_failures.dead_name_silent(lab, secs=0).startswith('back')
    lab.entry.kill()  # the leader now needs a second lookup of a live name
    assert lab.wait_for(lab.entry.start()).startswith('back')
    assert lab.leader.stop() == -signal.SIGTERM


def test_the_last_answer_serves_without_dns(t, stack):
    lab = Lab(t, stack)
    with lab.firewall(lab.cluster.members, 'udp sport 53 drop'):
        before = lab.entry.log().count('peer became inactive')
        with lab.firewall([lab.leader], 'iifname "ep" meta l4proto tcp reject with tcp reset'):
            until('the connection is reset', lambda: lab.entry.log().count('peer became inactive') > before)
        assert lab.wait_for(lab.leader).startswith('back')


def test_a_removed_name_admits_no_peer(t, stack):
    lab = Lab(t, stack)
    lab.dns.records = {key: value for key, value in lab.dns.records.items() if lab.other.peer_host not in (key[0], *value)}
    lab.other.kill()
    lab.other.start()
    lab.leader.wait_for_log('does not match any of DNSNames')


@pytest.mark.nightly
def test_addresses_are_raced(t, stack):
    assert 'not back' not in gray_failures.ipv6_dropped(Lab(t, stack))


def test_the_second_peer_url_takes_over(t, stack):
    assert gray_failures.first_url_drops(Lab(t, stack, has_two_urls=True), secs=0).startswith('back')


def test_renewals_need_no_new_connection(t, stack):
    lab = Lab(t, stack)
    lease = lab.run('lease', 'grant', '600')[0].split()[1]
    with lab.firewall([lab.leader], 'tcp flags == syn drop'):
        assert 'TTL(600)' in lab.run('lease', 'keep-alive', '--once', lease)[0]
        lab.run('lease', 'revoke', lease)
        assert 'lease not found' in lab.run('lease', 'keep-alive', '--once', lease, ok=False)[1]


@pytest.mark.nightly
def test_a_blocked_log_delays_nothing_and_counts_its_losses(t):
    s = t.server(args=['--log-outputs', str(pipe := t.dir / 'log.pipe'), '--log-level=debug'])
    os.mkfifo(pipe)
    with open(os.open(pipe, os.O_RDWR | os.O_NONBLOCK), 'r+b', buffering=0) as log:
        def fill():
            while log.write(b'\n' * 512):
                pass
        fill()
        client = Client(s.start().client_port)
        for _ in range(5000):  # each is logged
            client.call(KV + 'Range', key=b'k' * 200)
        until('the marker line', lambda: b'log lines were dropped' in (log.read() or b''))
        fill()
        assert s.stop() == -signal.SIGTERM


@pytest.mark.nightly
@pytest.mark.parametrize('endpoint, stage', [('silent.example:1', 'DNS lookup: timed out'), ('missing.example:1', 'DNS lookup: no such host'),
                                             ('127.0.0.1:1', 'connect: timed out'), ('https://127.0.0.1:{}', 'TLS handshake: timed out')])
def test_errors_name_the_stage(t, stack, endpoint, stage):
    stack.enter_context(name_server.private_namespaces())
    name_server.NameServer().silent.add('silent.example')
    gray_failures.nft([], 'table ip fault { chain in { type filter hook input priority 0; tcp dport 1 drop; }; }')
    listener = stack.enter_context(socket.create_server(('127.0.0.1', free_port())))
    command = [t.bin('cairnctl'), '--endpoints', endpoint.format(listener.getsockname()[1]), '--command-timeout=2s', 'get', 'k']
    assert stage in t.run(command, ok=False, env={'RES_OPTIONS': 'timeout:30'})[1]
