raft_lib = static_library('cairn_raft',
  files('raftpb.c', 'status.c', 'confchange.c', 'confcodec.c', 'election.c', 'follower.c', 'fast_election.c', 'ids.c',
    'inflights.c', 'leader.c', 'log.c', 'outbox.c', 'progress.c', 'propose.c', 'quorum.c', 'raft.c',
    'readonly.c', 'read_index.c', 'reconfig.c', 'text.c', 'tracker.c', 'transfer.c'),
  include_directories: inc, dependencies: [base_dep])
raft_dep = declare_dependency(link_with: raft_lib, dependencies: [base_dep])
