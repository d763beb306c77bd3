standby_deps = [client_dep, node_dep, proto_dep, backup_datadir_dep]
standby_lib = static_library('cairn_standby',
  files('assemble.c', 'download.c', 'follow.c', 'history.c', 'leases.c', 'poll.c', 'replace.c', 'seed.c', 'source.c', 'standby.c',
    'state.c', 'status.c', 'switch.c', 'users.c', 'verify.c'),
  include_directories: inc, dependencies: standby_deps)
standby_dep = declare_dependency(link_with: standby_lib, include_directories: inc, dependencies: standby_deps)
