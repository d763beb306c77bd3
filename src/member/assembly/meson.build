assembly_lib = static_library('cairn_assembly', files('assembly.c', 'backup.c', 'backup_status.c', 'compare.c', 'listen.c', 'conditions.c', 'mend.c', 'pages.c', 'peers.c', 'prove.c', 'repair.c', 'turn.c') +
    files('revive.c', 'revive_ask.c', 'revive_make.c', 'revive_page.c'),
  include_directories: inc, dependencies: [backup_dep, web_dep, service_dep, peer_dep, net_dep, grpc_dep, core_dep, metrics_dep])
assembly_dep = declare_dependency(link_with: assembly_lib,
  dependencies: [backup_dep, web_dep, service_dep, peer_dep, net_dep, grpc_dep, core_dep, metrics_dep])
