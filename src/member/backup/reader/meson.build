backup_reader_deps = [backup_repository_dep, backup_datadir_dep]
backup_reader_lib = static_library('cairn_backup_reader',
  files('db_builder.c', 'dry_run.c', 'fetch.c', 'key_history.c', 'read_ahead.c', 'replay.c', 'reservation.c',
    'restored_cluster.c', 'verify.c'),
  include_directories: inc, dependencies: backup_reader_deps)
backup_reader_dep = declare_dependency(link_with: backup_reader_lib, include_directories: inc,
  dependencies: backup_reader_deps)
