peer_lib = static_library('cairn_peer',
  files('access.c', 'frame.c', 'gone.c', 'handlers.c', 'message.c', 'pages.c', 'peer.c', 'pipeline.c',
    'post_in.c', 'probe.c', 'reader.c', 'snap_in.c', 'snap_out.c', 'transport.c', 'writer.c'),
  include_directories: inc,
  dependencies: [env_dep, raft_dep, wal_dep, snap_dep, schema_dep, net_dep, membership_dep, wire_dep])
peer_dep = declare_dependency(link_with: peer_lib,
  dependencies: [env_dep, raft_dep, wal_dep, snap_dep, schema_dep, net_dep, membership_dep, wire_dep])
