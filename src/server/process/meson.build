process_deps = [audit_dep, certificates_dep, client_dep, startup_dep, standby_dep, tracing_dep]
process_lib = static_library('cairn_process',
  files('backup_verify.c', 'conditions.c', 'data_dir.c', 'discovery_v3.c',
    'failpoint.c', 'first_start.c', 'memory.c', 'metrics.c', 'metrics_apply.c', 'metrics_calls.c', 'metrics_peers.c',
    'request_stats.c', 'resolve.c', 'run.c', 'server.c', 'standby.c', 'startup_error.c', 'status_notify.c'),
  include_directories: inc, dependencies: process_deps)
process_dep = declare_dependency(link_with: process_lib, include_directories: inc,
  dependencies: process_deps)
