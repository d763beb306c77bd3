"""Tests the feature gates that clients and operators can observe: the metric, gRPC health during defragmentation,
and the source address for peer connections. Lease gates are in lease_test.py, hash gates in test/unit/service.
"""
import json
import re

from api import HEALTH
from grpc_client import Client

SERVING, NOT_SERVING = 1, 2


def lines(log, text):
    return [line for line in map(json.loads, log.splitlines()) if text in line['msg']]


def test_metric(t):
    s = t.server(args=['--feature-gates=AllAlpha=true,LeaseCheckpoint=false,LeaseCheckpointPersist=false']).start()
    metrics = s.get('/metrics')[1]
    rows = dict(re.findall(r'^etcd_server_feature_enabled\{name="(\w+)",stage="\w+"\} (\d)$', metrics, re.M))
    assert len(rows) == 11, rows
    off = sorted(name for name, value in rows.items() if value == '0')
    assert off == ['AllBeta', 'LeaseCheckpoint', 'LeaseCheckpointPersist'], rows


def test_health_during_a_defragmentation(t):
    s = t.server(args=['--feature-gates=StopGRPCServiceOnDefrag=true']).start()
    health = Client(s.client_port).start(HEALTH + 'Watch')
    seen = [health.next()]
    s.ctl('defrag')
    seen += [health.next(), health.next()]
    assert [m.status for m in seen] == [SERVING, NOT_SERVING, SERVING], seen
    health.cancel()
    changes = lines(s.log(), 'grpc service status changed')
    assert [c['status'] for c in changes] == ['SERVING', 'NOT_SERVING', 'SERVING'], changes
    assert changes[1]['reason'] == 'defrag is active'


def test_health_without_the_gate(t):
    s = t.server().start()
    health = Client(s.client_port).start(HEALTH + 'Watch')
    assert health.next().status == SERVING
    s.ctl('defrag')
    assert health.is_waiting()
    health.cancel()


def test_local_address(t):
    """Loopback addresses are not eligible, and no other address is guaranteed to exist. test/unit/os tests the
    binding itself.
    """
    s = t.server(args=['--feature-gates=SetMemberLocalAddr=true']).start()
    assert lines(s.log(), 'searching for a suitable member local address in AdvertisePeerURLs')
    assert lines(s.log(), 'unable to set a member local address due to lack of suitable local addresses')
    assert lines(s.log(), 'starting an etcd server')[0]['local-address'] == ''
