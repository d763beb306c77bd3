backup_recovery_deps = [backup_repository_dep, restore_dep]
backup_recovery_lib = static_library('cairn_backup_recovery',
  files('db_builder.c', 'dry_run.c', 'fetch.c', 'key_history.c', 'replay.c', 'reservation.c', 'restored_cluster.c', 'verify.c'),
  include_directories: inc, dependencies: backup_recovery_deps)
backup_recovery_dep = declare_dependency(link_with: backup_recovery_lib, include_directories: inc,
  dependencies: backup_recovery_deps)
