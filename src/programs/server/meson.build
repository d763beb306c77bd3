server_deps = [config_dep, client_dep, auto_restore_dep, restore_dep]
server_lib = static_library('cairn_server',
  files('audit.c', 'audit_what.c', 'backup_check.c', 'conditions.c', 'data_dir.c', 'ending.c', 'failpoint.c',
    'join.c', 'memory.c', 'metrics.c', 'metrics_apply.c', 'metrics_calls.c', 'metrics_peers.c', 'registry.c',
    'repair.c', 'request_stats.c', 'resolve.c', 'revive.c', 'run.c', 'server.c', 'tell.c', 'tls.c'),
  include_directories: inc, dependencies: server_deps)
server_dep = declare_dependency(link_with: server_lib, include_directories: inc,
  dependencies: server_deps)
