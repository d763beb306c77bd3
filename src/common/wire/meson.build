# protoc-c generates structs from api/*.proto, the client API. They are compiled without our warning flags. Include
# them as "wire/<name>.pb-c.h".
protoc_c = find_program('protoc-c')
proto_sources = []
proto_headers = []
foreach name : ['auth', 'authpb', 'backup', 'cluster', 'conditions', 'header', 'health', 'internal', 'join', 'kv',
    'lease', 'leasepb', 'maintenance', 'membershippb', 'mvccpb', 'standby', 'top', 'upgrade', 'v3electionpb', 'v3lockpb', 'watch']
  generated = custom_target(name + '_proto', input: meson.project_source_root() / 'api' / name + '.proto',
    output: [name + '.pb-c.c', name + '.pb-c.h'],
    command: [protoc_c, '--proto_path=' + meson.project_source_root() / 'api',
      '--c_out=@OUTDIR@', '@INPUT@'])
  proto_sources += generated[0]
  proto_headers += generated[1]
endforeach
proto_gen_lib = static_library('cairn_proto', proto_sources, proto_headers, include_directories: inc,
  c_args: ['-w', '-O1', '-g0'], dependencies: [protobuf_c_dep]) # tables, and functions that only call the library

wire_lib = static_library('cairn_wire',
  files('append.c', 'raft_request.c', 'kv.c', 'response.c', 'txn.c', 'watch.c', 'watch_req.c'),
  include_directories: inc, dependencies: [base_dep])
wire_dep = declare_dependency(link_with: wire_lib, include_directories: inc,
  dependencies: [base_dep])

# wire/pb.h and the generated headers.
pb_lib = static_library('cairn_pb', files('pb.c'), include_directories: inc,
  dependencies: [wire_dep, protobuf_c_dep])
proto_dep = declare_dependency(link_with: [pb_lib, proto_gen_lib], sources: proto_headers,
  include_directories: inc, dependencies: [wire_dep, protobuf_c_dep])
