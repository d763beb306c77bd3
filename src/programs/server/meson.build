server_deps = [audit_dep, certificates_dep, client_dep, auto_restore_dep, standby_dep, tracing_dep]
server_lib = static_library('cairn_server',
  files('auto_restore.c', 'backup_verify.c', 'conditions.c', 'data_dir.c', 'db_resync.c', 'discovery_v3.c',
    'failpoint.c', 'join.c', 'memory.c', 'metrics.c', 'metrics_apply.c', 'metrics_calls.c', 'metrics_peers.c',
    'request_stats.c', 'resolve.c', 'run.c', 'server.c', 'standby.c', 'startup_error.c', 'status_notify.c'),
  include_directories: inc, dependencies: server_deps)
server_dep = declare_dependency(link_with: server_lib, include_directories: inc,
  dependencies: server_deps)
