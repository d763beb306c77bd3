member_lib = static_library('cairn_member',
  files('machine_status.c', 'bootstrap.c', 'cluster_query.c', 'cluster_update.c', 'initial_cluster.c', 'join_list.c', 'member.c',
    'membership.c', 'peer_body.c', 'record_body.c', 'replay.c', 'v2store.c', 'version.c'),
  include_directories: inc, dependencies: [base_dep, wal_dep, schema_dep, wire_dep])
membership_dep = declare_dependency(link_with: member_lib, include_directories: inc,
  dependencies: [base_dep, wal_dep, schema_dep, wire_dep])
