wal_lib = static_library('cairn_wal',
  files('cut.c', 'decoder.c', 'name.c', 'open.c', 'purge.c', 'read.c', 'record.c',
    'salvage.c', 'tail.c', 'verify.c', 'wal.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, raft_dep])
wal_dep = declare_dependency(link_with: wal_lib, include_directories: inc,
  dependencies: [base_dep, env_dep, raft_dep])
