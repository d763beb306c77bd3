net_lib = static_library('cairn_net',
  files('conn_pool.c', 'http_exchange.c', 'http_request.c', 'channel.c', 'conn.c', 'handshake.c', 'http_client.c', 'http_h1.c', 'http_h2.c', 'http_query.c',
    'http_handler.c', 'transport.c', 'response_cache.c', 'eviction.c', 'origin.c', 'server.c', 'tls_profile.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, tls_dep, http_dep, grpc_dep])
net_dep = declare_dependency(link_with: net_lib,
  dependencies: [base_dep, env_dep, tls_dep, http_dep, grpc_dep])
