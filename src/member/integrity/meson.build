integrity_deps = [backup_dep, service_dep, peer_dep, net_dep, driver_dep]
integrity_lib = static_library('cairn_integrity',
  files('divergence_check.c', 'page_repair.c', 'quorum_check.c'),
  include_directories: inc, dependencies: integrity_deps)
integrity_dep = declare_dependency(link_with: integrity_lib, include_directories: inc,
  dependencies: integrity_deps)
