backend_lib = static_library('cairn_backend',
  files('backend.c', 'batch.c', 'deferred_removals.c', 'revision_key.c', 'online_defrag.c', 'write_buffer.c', 'view.c'),
  include_directories: inc, dependencies: [bolt_dep])
backend_dep = declare_dependency(link_with: backend_lib, dependencies: [bolt_dep])
