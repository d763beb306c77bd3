backup_datadir_deps = [membership_dep, backend_dep, snap_dep, wal_dep, zlib_dep, zstd_dep]
backup_datadir_lib = static_library('cairn_backup_datadir',
  files('marker.c', 'member_copy.c', 'new_cluster.c', 'offline_member.c', 'replacement.c', 'restore.c',
    'snapshot_file.c', 'staging.c', 'target_dir.c'),
  include_directories: inc, dependencies: backup_datadir_deps)
backup_datadir_dep = declare_dependency(link_with: backup_datadir_lib, include_directories: inc, dependencies: backup_datadir_deps)
