core_lib = static_library('cairn_core',
  files('apply.c', 'boot.c', 'boot_defrag.c', 'cluster.c', 'compaction.c', 'core.c', 'database.c', 'desk.c',
    'disk_space.c', 'driver.c', 'files.c', 'fill.c', 'integrity.c', 'jobs.c', 'lease.c', 'marks.c', 'propose.c', 'query.c', 'queue.c', 'quota.c',
    'quota_file.c', 'read.c', 'reconfig.c', 'repair.c', 'request.c', 'salvage.c', 'scrub.c', 'send.c', 'snapshot.c',
    'space.c', 'stages.c', 'stop.c', 'task.c', 'transfer.c', 'v2_check.c', 'v2_data.c', 'version.c', 'watch.c'),
  include_directories: inc, dependencies: [machine_dep, replica_dep, wal_dep, snap_dep, env_dep])
core_dep = declare_dependency(link_with: core_lib,
  dependencies: [machine_dep, replica_dep, wal_dep, snap_dep, env_dep])
