auto_restore_deps = [node_dep, backup_recovery_dep]
auto_restore_lib = static_library('cairn_auto_restore',
  files('poll_peers.c', 'auto_restore.c', 'restore_barrier.c', 'stage.c', 'handlers.c', 'join.c', 'bootstrap.c'),
  include_directories: inc, dependencies: auto_restore_deps)
auto_restore_dep = declare_dependency(link_with: auto_restore_lib, include_directories: inc,
  dependencies: auto_restore_deps)
