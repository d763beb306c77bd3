proxy_lib = static_library('cairn_proxy', files('cluster.c', 'tcpproxy.c', 'upstream.c', 'namespace.c', 'members.c', 'http_handlers.c',
    'proxy.c', 'relay.c', 'gateway_targets.c', 'watch.c'),
  include_directories: inc, dependencies: [client_dep, membership_dep, metrics_dep, peer_dep, net_dep, wire_dep])
proxy_dep = declare_dependency(link_with: proxy_lib,
  dependencies: [client_dep, membership_dep, metrics_dep, peer_dep, net_dep, wire_dep])

# The commands `cairn gateway` and `cairn grpc-proxy`.
proxy_cmd_deps = [cli_dep, commit_dep, proxy_dep, server_dep]
proxy_cmd_lib = static_library('cairn_proxy_cmd',
  files('cmd_discovery.c', 'cmd_gateway.c', 'cmd_grpc.c', 'cmd_main.c', 'cmd_table.c', 'cmd_tls.c'),
  include_directories: inc, dependencies: proxy_cmd_deps)
proxy_cmd_dep = declare_dependency(link_with: proxy_cmd_lib, include_directories: inc,
  dependencies: proxy_cmd_deps)
