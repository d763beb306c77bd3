# The commands `cairn gateway` and `cairn grpc-proxy`.
proxy_cmd_deps = [cmd_dep, cli_dep, commit_dep, proxy_dep, process_dep]
proxy_cmd_lib = static_library('cairn_proxy_cmd',
  files('cmd_discovery.c', 'cmd_gateway.c', 'cmd_grpc.c', 'cmd_main.c', 'cmd_table.c', 'cmd_tls.c'),
  include_directories: inc, dependencies: proxy_cmd_deps)
proxy_cmd_dep = declare_dependency(link_with: proxy_cmd_lib, include_directories: inc,
  dependencies: proxy_cmd_deps)
