proxy_lib = static_library('cairn_proxy', files('cluster.c', 'tcpproxy.c', 'upstream.c', 'namespace.c', 'members.c', 'http_handlers.c',
    'proxy.c', 'relay.c', 'gateway_targets.c', 'watch.c'),
  include_directories: inc, dependencies: [client_dep, membership_dep, metrics_dep, peer_dep, net_dep, wire_dep])
proxy_dep = declare_dependency(link_with: proxy_lib,
  dependencies: [client_dep, membership_dep, metrics_dep, peer_dep, net_dep, wire_dep])
