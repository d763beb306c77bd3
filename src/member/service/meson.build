service_lib = static_library('cairn_service',
  files('admit.c', 'auth.c', 'authorize.c', 'backup.c', 'call.c', 'authenticate.c', 'cluster.c', 'compactor.c', 'conditions.c', 'election.c', 'health.c', 'standby.c', 'token_wait.c', 'kv.c', 'maintenance_cluster.c', 'require_leader.c', 'lease.c', 'lease_forward.c', 'lease_list.c', 'lease_ttl.c', 'login.c', 'login_queue.c', 'maintenance.c', 'election_observe.c', 'peer_handlers.c',
    'peer_hashes.c', 'promote.c', 'range_response.c', 'recheck.c', 'compaction_schedule.c', 'service.c', 'session.c', 'snapshot.c', 'top.c', 'lock.c', 'upgrade.c', 'usage.c', 'password_cache.c', 'watch.c'),
  include_directories: inc, dependencies: [driver_dep, grpc_dep, health_dep, usage_dep, proto_dep])
service_dep = declare_dependency(link_with: service_lib, dependencies: [driver_dep, grpc_dep, health_dep, usage_dep, proto_dep])
