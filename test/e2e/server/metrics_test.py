# SPDX-License-Identifier: Apache-2.0
"""Tests that /metrics exports what existing alerts and dashboards use: those shipped with etcd, and the standard
process and Go runtime metrics. test/unit/metrics tests the exposition format.
"""
import re
import time

from cairn_test import HANG_S, until
from cluster import Cluster

REQUIRED_METRICS = {
    'alerts and dashboard of etcd': '''
        etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket
        etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
        etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
        etcd_network_peer_received_bytes_total etcd_network_peer_round_trip_time_seconds_bucket
        etcd_network_peer_sent_bytes_total etcd_network_peer_sent_failures_total etcd_server_has_leader
        etcd_server_leader_changes_seen_total etcd_server_proposals_applied_total
        etcd_server_proposals_committed_total etcd_server_proposals_failed_total etcd_server_proposals_pending
        etcd_server_quota_backend_bytes grpc_server_handled_total grpc_server_handling_seconds_bucket
        grpc_server_started_total process_resident_memory_bytes''',
    'others for etcd': '''
        etcd_cluster_version etcd_debugging_mvcc_keys_total etcd_debugging_mvcc_watcher_total etcd_mvcc_delete_total
        etcd_mvcc_put_total etcd_mvcc_range_total etcd_mvcc_txn_total etcd_network_active_peers
        etcd_server_apply_duration_seconds_bucket etcd_server_heartbeat_send_failures_total etcd_server_is_leader
        etcd_server_slow_apply_total etcd_server_slow_read_indexes_total etcd_server_version''',
    'any process': '''
        process_cpu_seconds_total process_max_fds process_open_fds process_resident_memory_bytes
        process_start_time_seconds process_virtual_memory_bytes''',
    'a program in Go': '''
        go_goroutines go_info go_memstats_alloc_bytes go_memstats_heap_alloc_bytes go_memstats_heap_idle_bytes
        go_memstats_heap_inuse_bytes go_memstats_heap_sys_bytes go_memstats_sys_bytes go_threads''',
}


def samples(member):
    """Returns {metric name: [values]}."""
    out = {}
    for name, value in re.findall(r'^(\w+)(?:\{.*\})? (\S+)$', member.get('/metrics')[1], re.M):
        out.setdefault(name, []).append(float(value))
    return out


def test_required_metrics_are_exported(t):
    c = Cluster(t, 3, args=['--metrics=extensive']).start()
    leader = c.leader()
    c.ctl('put', 'a', 'b', members=[leader])
    next(m for m in c.members if m is not leader).kill()
    want = {name for names in REQUIRED_METRICS.values() for name in names.split()}
    # The send failure series appears only after the first failure.
    until('all series', lambda: want <= set(samples(leader)), details=lambda: want - set(samples(leader)))


def test_values_are_plausible(t):
    s = t.server().start()
    before = samples(s)
    for i in range(20):
        s.ctl('put', f'k{i}', 'v')
    s.ctl('del', 'k1')
    s.ctl('put', 'k', 'v', '--lease=77', ok=False)  # an unknown lease fails at apply time
    metrics = s.get('/metrics')[1]

    def applied(op, is_ok):
        m = re.search(f'^etcd_server_apply_duration_seconds_count{{op="{op}",success="{is_ok}",version="v3"}} (.*)$',
                      metrics, re.M)
        return m and int(m.group(1))
    assert (applied('Put', 'true'), applied('DeleteRange', 'true'), applied('Put', 'false')) == (20, 1, 1), metrics
    assert applied('ClusterMemberAttrSet', 'true') == 1 and applied('ClusterVersionSet', 'true') == 1
    now = samples(s)
    one = {name: values[0] for name, values in now.items()}
    assert 0 < one['go_memstats_alloc_bytes'] <= one['process_resident_memory_bytes'] < one['process_virtual_memory_bytes']
    assert one['go_memstats_heap_idle_bytes'] + one['go_memstats_heap_inuse_bytes'] == one['go_memstats_heap_sys_bytes']
    assert one['go_threads'] >= 3 and 3 < one['process_open_fds'] < one['process_max_fds']
    assert 0 <= time.time() - one['process_start_time_seconds'] < 10 * HANG_S
    assert one['process_cpu_seconds_total'] >= before['process_cpu_seconds_total'][0] > 0
