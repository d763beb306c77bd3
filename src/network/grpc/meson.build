grpc_lib = static_library('cairn_grpc',
  files('call.c', 'client.c', 'conn.c', 'deadline.c', 'frame.c', 'gzip.c', 'local.c', 'request.c', 'server.c', 'idle_timeout.c',
    'status.c', 'decompress.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, http_dep, zlib_dep])
grpc_dep = declare_dependency(link_with: grpc_lib,
  dependencies: [base_dep, env_dep, http_dep, zlib_dep])
