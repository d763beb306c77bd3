rescue_deps = [driver_dep, backup_datadir_dep]
rescue_lib = static_library('cairn_rescue',
  files('base.c', 'free_pages.c', 'intact_start.c', 'log_summary.c', 'records.c', 'replay.c', 'rescue.c', 'root.c'),
  include_directories: inc, dependencies: rescue_deps)
rescue_dep = declare_dependency(link_with: rescue_lib, include_directories: inc, dependencies: rescue_deps)
