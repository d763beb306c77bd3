driver_deps = [core_dep, wal_dep, snap_dep, env_dep]
driver_lib = static_library('cairn_driver',
  files('boot.c', 'boot_defrag.c', 'compaction_stats.c', 'db_options.c', 'db_repair.c', 'driver.c', 'data_dir_monitor.c', 'jobs.c', 'latency_trace.c',
    'pin_check.c', 'quota_file.c', 'resync_marker.c', 'wal_replay.c', 'scrub.c', 'defrag_stats.c', 'latency_stages.c', 'v2_check.c', 'watch.c'),
  include_directories: inc, dependencies: driver_deps)
driver_dep = declare_dependency(link_with: driver_lib, include_directories: inc,
  dependencies: driver_deps)
