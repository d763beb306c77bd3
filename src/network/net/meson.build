net_lib = static_library('cairn_net',
  files('ask_pool.c', 'ask.c', 'channel.c', 'conn.c', 'handshake.c', 'http_client.c', 'http_h1.c', 'http_h2.c', 'http_query.c',
    'http_req.c', 'link.c', 'page_cache.c', 'room.c', 'server.c', 'tls_profile.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, tls_dep, http_dep, grpc_dep])
net_dep = declare_dependency(link_with: net_lib,
  dependencies: [base_dep, env_dep, tls_dep, http_dep, grpc_dep])
