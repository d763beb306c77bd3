replica_lib = static_library('cairn_replica',
  files('append.c', 'disk_stall.c', 'leadership.c', 'peers.c', 'replica.c', 'snapshot.c', 'logging.c'),
  include_directories: inc, dependencies: [base_dep, raft_dep])
replica_dep = declare_dependency(link_with: replica_lib, dependencies: [base_dep, raft_dep])
