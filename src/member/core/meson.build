core_deps = [state_machine_dep, replica_dep, env_dep]
core_lib = static_library('cairn_core',
  files('apply.c', 'cluster.c', 'core.c', 'db_access.c', 'inflight.c', 'disk_space.c', 'quota_forecast.c', 'integrity.c', 'lease.c',
    'propose.c', 'accessors.c', 'proposal_queue.c', 'quota.c', 'read.c', 'reconfig.c', 'request.c', 'snapshot_send.c', 'snapshot.c',
    'stop.c', 'maintenance.c', 'move_leader.c', 'priority.c', 'v2_data.c', 'version.c'),
  include_directories: inc, dependencies: core_deps)
core_dep = declare_dependency(link_with: core_lib, include_directories: inc,
  dependencies: core_deps)
