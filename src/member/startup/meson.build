startup_deps = [node_dep, backup_reader_dep]
startup_lib = static_library('cairn_startup',
  files('admission.c', 'bootstrap.c', 'decide.c', 'explain.c', 'handlers.c', 'identity.c', 'inspect.c', 'marked.c',
    'observe.c', 'poll_peers.c', 'resync.c', 'run.c', 'stage.c', 'unusable.c'),
  include_directories: inc, dependencies: startup_deps)
startup_dep = declare_dependency(link_with: startup_lib, include_directories: inc, dependencies: startup_deps)
