server_lib = static_library('cairn_server',
  files('audit.c', 'audit_what.c', 'backup_check.c', 'conditions.c', 'config.c', 'config_log.c', 'data_dir.c', 'discovery.c', 'ending.c', 'failpoint.c', 'file_value.c', 'flags.c', 'flags_file.c', 'flags_help.c', 'flags_old.c', 'gates.c',
    'join.c', 'log_rotation.c', 'memory.c', 'metrics.c', 'metrics_apply.c', 'metrics_calls.c', 'metrics_peers.c', 'redact.c', 'registry.c', 'repair.c', 'request_stats.c', 'resolve.c', 'revive.c', 'run.c', 'server.c', 'tell.c', 'tls.c'),
  include_directories: inc,
  dependencies: [client_dep, assembly_dep, restore_dep, tls_dep, os_dep, yaml_dep])
server_dep = declare_dependency(link_with: server_lib,
  dependencies: [assembly_dep, tls_dep, os_dep, yaml_dep])
