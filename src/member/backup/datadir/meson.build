backup_datadir_lib = static_library('cairn_backup_datadir', files('staging.c', 'target_dir.c', 'restore.c', 'new_cluster.c', 'offline_member.c',
    'marker.c', 'replacement.c', 'member_copy.c'),
  include_directories: inc, dependencies: [membership_dep, backend_dep, snap_dep, wal_dep])
backup_datadir_dep = declare_dependency(link_with: backup_datadir_lib, include_directories: inc,
  dependencies: [membership_dep, backend_dep, snap_dep, wal_dep])
