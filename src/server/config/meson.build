config_deps = [node_dep, tls_dep, os_dep, yaml_dep]
config_lib = static_library('cairn_config',
  files('config.c', 'config_log.c', 'discovery_srv.c', 'yaml_to_json.c', 'flags.c', 'flags_file.c', 'flags_help.c',
    'flags_deprecated.c', 'flags_removed.c', 'feature_gates.c', 'join_flag.c', 'log_rotation.c', 'redact.c', 'sources.c'),
  include_directories: inc, dependencies: config_deps)
config_dep = declare_dependency(link_with: config_lib, include_directories: inc,
  dependencies: config_deps)
