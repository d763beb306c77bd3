restore_deps = [startup_dep, rescue_dep]
restore_lib = static_library('cairn_restore',
  files('coordinate.c', 'coordinator_decide.c', 'manual_restore.c', 'restore_checks.c', 'restore_keys.c',
    'restore_record.c', 'restore_source.c'),
  include_directories: inc, dependencies: restore_deps)
restore_dep = declare_dependency(link_with: restore_lib, include_directories: inc, dependencies: restore_deps)
