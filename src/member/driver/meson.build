driver_deps = [core_dep, wal_dep, snap_dep, env_dep]
driver_lib = static_library('cairn_driver',
  files('boot.c', 'boot_defrag.c', 'compaction.c', 'database.c', 'driver.c', 'files.c', 'jobs.c', 'marks.c',
    'quota_file.c', 'repair.c', 'salvage.c', 'scrub.c', 'space.c', 'stages.c', 'v2_check.c', 'watch.c'),
  include_directories: inc, dependencies: driver_deps)
driver_dep = declare_dependency(link_with: driver_lib, include_directories: inc,
  dependencies: driver_deps)
