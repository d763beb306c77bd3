web_protos = []
foreach name : ['header', 'mvccpb', 'kv', 'watch', 'lease', 'cluster', 'maintenance',
    'authpb', 'auth', 'v3lockpb', 'v3electionpb', 'top', 'backup']
  web_protos += meson.project_source_root() / 'api' / name + '.proto'
endforeach
# Generates messages.def from the .proto files.
messages_def = custom_target('web_messages', output: 'messages.def', capture: true,
  command: [find_program(meson.project_source_root() / 'tools/generate/api_tables.py'), '@INPUT@'],
  input: ['routes.def'] + web_protos)

# The part that does not depend on a member, for unit tests and the fuzz target.
httpapi_json_lib = static_library('cairn_web_json', files('grpc_mapping.c', 'gateway.c', 'desc.c', 'history.c', 'json_in.c',
    'json_in_v1.c', 'json_out.c', 'json_scan.c', 'json_text.c', 'path.c', 'websocket.c', 'websocket_handshake.c'),
  messages_def, include_directories: inc, dependencies: [net_dep, grpc_dep, wslay_dep])
httpapi_json_dep = declare_dependency(link_with: httpapi_json_lib, sources: messages_def,
  dependencies: [net_dep, grpc_dep])

httpapi_lib = static_library('cairn_httpapi', files('access.c', 'debug.c', 'httpapi.c', 'health.c', 'history_endpoint.c'),
  include_directories: inc, dependencies: [httpapi_json_dep, service_dep, net_dep, metrics_dep])
httpapi_dep = declare_dependency(link_with: httpapi_lib,
  dependencies: [httpapi_json_dep, service_dep, net_dep, metrics_dep])
