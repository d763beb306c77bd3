backup_repository_deps = [objstore_dep, schema_dep, mvcc_dep, zstd_dep]
backup_repository_lib = static_library('cairn_backup_repository',
  files('base_backup.c', 'catalog.c', 'chain.c', 'change_log.c', 'cms.c', 'lister.c', 'log_range.c', 'object_format.c',
    'object_name.c', 'repo.c', 'restore_plan.c', 'retention.c', 'seal.c', 'snapshot_fingerprints.c', 'time_marks.c',
    'timeline.c', 'timeline_origin.c'),
  include_directories: inc, dependencies: backup_repository_deps)
backup_repository_dep = declare_dependency(link_with: backup_repository_lib, include_directories: inc,
  dependencies: backup_repository_deps)
