startup_deps = [node_dep, backup_recovery_dep]
startup_lib = static_library('cairn_startup',
  files('admission.c', 'bootstrap.c', 'decide.c', 'explain.c', 'handlers.c', 'identity.c',
    'coordinate.c', 'coordinator_decide.c', 'inspect.c', 'manual_restore.c', 'marked.c', 'observe.c', 'restore_source.c',
    'poll_peers.c', 'resync.c', 'run.c', 'stage.c', 'restore_checks.c', 'restore_keys.c', 'restore_record.c', 'unusable.c'),
  include_directories: inc, dependencies: startup_deps)
startup_dep = declare_dependency(link_with: startup_lib, include_directories: inc, dependencies: startup_deps)
