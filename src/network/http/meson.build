http_lib = static_library('cairn_http',
  files('h1_parser.c', 'h1_server.c', 'h1_client.c', 'h1_head.c', 'h2_check.c', 'h2_encode.c', 'h2_recv.c', 'h2_session.c', 'h2_stream.c', 'hpack_decode.c', 'hpack_encode.c', 'hpack_tables.c',
    'output.c', 'client_quota.c'),
  include_directories: inc, dependencies: [base_dep, http1_dep])
http_dep = declare_dependency(link_with: http_lib, dependencies: [base_dep, http1_dep])
