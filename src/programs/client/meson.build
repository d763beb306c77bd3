client_lib = static_library('cairn_client', files('client.c', 'client_sync.c', 'dial_tls.c', 'endpoint.c', 'session.c',
    'watch.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, wire_dep, net_dep])
client_dep = declare_dependency(link_with: client_lib, include_directories: inc,
  dependencies: [base_dep, env_dep, wire_dep, net_dep])

# The public library. It exports only the functions of include/cairn/client.h.
if not is_static
  cairnclient_lib = shared_library('cairnclient', files('api.c'), include_directories: inc,
    dependencies: [client_dep, proto_dep, os_dep], version: meson.project_version(), soversion: '0',
    link_args: ['-Wl,--exclude-libs,ALL'], install: true)
  cairnclient_dep = declare_dependency(link_with: cairnclient_lib,
    include_directories: include_directories('../../../include'))
  installed += cairnclient_lib
  install_headers('../../../include/cairn/client.h', subdir: 'cairn')
  import('pkgconfig').generate(cairnclient_lib, description: 'client library for Cairn and etcd')
endif
