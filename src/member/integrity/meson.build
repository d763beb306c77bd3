integrity_deps = [service_dep, peer_dep, net_dep, driver_dep]
integrity_lib = static_library('cairn_integrity',
  files('hash_check.c', 'hash_check_runner.c', 'corrupt_db_replace.c', 'db_resync.c',
    'divergence_check.c', 'page_repair.c'),
  include_directories: inc, dependencies: integrity_deps)
integrity_dep = declare_dependency(link_with: integrity_lib, include_directories: inc,
  dependencies: integrity_deps)
