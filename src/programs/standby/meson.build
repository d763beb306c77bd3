standby_deps = [client_dep, node_dep, restore_dep]
standby_lib = static_library('cairn_standby',
  files('assemble.c', 'follow.c', 'poll.c', 'seed.c', 'source.c', 'standby.c', 'state.c'),
  include_directories: inc, dependencies: standby_deps)
standby_dep = declare_dependency(link_with: standby_lib, include_directories: inc, dependencies: standby_deps)
