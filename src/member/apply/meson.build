apply_lib = static_library('cairn_apply',
  files('alarm.c', 'apply.c', 'auth.c', 'cluster.c', 'lease.c', 'authorize.c'),
  include_directories: inc, dependencies: [mvcc_dep, lease_dep, auth_dep, membership_dep, schema_dep, wire_dep])
apply_dep = declare_dependency(link_with: apply_lib,
  dependencies: [mvcc_dep, lease_dep, auth_dep, membership_dep, schema_dep, wire_dep])
