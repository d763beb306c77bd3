node_deps = [autopilot_dep, integrity_dep, backup_uploader_dep, httpapi_dep, service_dep, peer_dep, net_dep, grpc_dep,
  driver_dep, metrics_dep, backup_datadir_dep]
node_lib = static_library('cairn_node',
  files('conditions.c', 'listen.c', 'marker_watch.c', 'node.c', 'peer_handlers.c', 'peers.c', 'replacement_watch.c'),
  include_directories: inc, dependencies: node_deps)
node_dep = declare_dependency(link_with: node_lib, include_directories: inc,
  dependencies: node_deps)
