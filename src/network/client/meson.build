client_lib = static_library('cairn_client', files('client.c', 'client_sync.c', 'dial_tls.c', 'endpoint.c', 'session.c',
    'watch.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, wire_dep, net_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: inc,
  dependencies: [base_dep, env_dep, wire_dep, net_dep])
