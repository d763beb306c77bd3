service_lib = static_library('cairn_service',
  files('admit.c', 'auth.c', 'authorize.c', 'backup.c', 'call.c', 'caller.c', 'cluster.c', 'compactor.c', 'conditions.c', 'election.c', 'election_req.c', 'health.c', 'token_wait.c', 'kv.c', 'leader.c', 'leader_wish.c', 'lease.c', 'lease_ask.c', 'lease_list.c', 'lease_look.c', 'login.c', 'login_queue.c', 'maintenance.c', 'monitor.c', 'observe.c', 'page.c',
    'promote.c', 'range.c', 'retention.c', 'service.c', 'session.c', 'snapshot.c', 'space.c', 'top.c', 'lock.c', 'upgrade.c', 'usage.c', 'verified.c', 'watch.c'),
  include_directories: inc, dependencies: [driver_dep, grpc_dep, health_dep, usage_dep])
service_dep = declare_dependency(link_with: service_lib, dependencies: [driver_dep, grpc_dep, health_dep, usage_dep])
