peer_lib = static_library('cairn_peer',
  files('access.c', 'frame.c', 'failure_detector.c', 'handlers.c', 'message.c', 'endpoints.c', 'peer.c', 'pipeline.c',
    'pipeline_recv.c', 'probe.c', 'stream_reader.c', 'snapshot_recv.c', 'snapshot_send.c', 'transport.c', 'stream_writer.c'),
  include_directories: inc,
  dependencies: [env_dep, raft_dep, wal_dep, snap_dep, schema_dep, net_dep, membership_dep, wire_dep])
peer_dep = declare_dependency(link_with: peer_lib,
  dependencies: [env_dep, raft_dep, wal_dep, snap_dep, schema_dep, net_dep, membership_dep, wire_dep])
