core_test_inc = [inc, include_directories('../../lib')]
core_test_deps = [driver_dep, sim_dep, cmocka_dep]
foreach name, more : {'member': ['single_member_fixture.c'], 'proposal_queue': ['single_member_fixture.c'],
    'quota': ['single_member_fixture.c'], 'request': ['single_member_fixture.c'], 'soak': []}
  test('core_' + name, executable('core_' + name + '_test', name + '_test.c', more, link_whole: member_fixture_lib,
    include_directories: core_test_inc,
    dependencies: [node_dep, core_test_deps]), suite: 'unit', timeout: 300)
endforeach
foreach name : ['auth', 'cluster', 'db_repair', 'disk_stall', 'lease', 'leader_change', 'log_hold', 'move_leader', 'pin', 'priority', 'watch']
  test('core_' + name, executable('core_' + name + '_test', name + '_test.c', link_whole: cluster_fixture_lib,
    include_directories: core_test_inc,
    dependencies: core_test_deps), suite: 'unit', timeout: 300)
endforeach
test('core_wal_replay', executable('core_wal_replay_test', 'wal_replay_test.c', link_whole: cluster_fixture_lib,
  include_directories: core_test_inc, dependencies: [core_test_deps, backup_datadir_dep]), suite: 'unit', timeout: 300)

# The core leaves all I/O to the driver: it may not link against env, wal, snap or os.
test('core_link', find_program('link_test.py'),
  args: [core_lib, replica_lib, raft_lib, '--allow', base_lib, wire_lib, backend_lib, schema_lib, lease_lib,
    auth_lib, mvcc_lib, member_lib, apply_lib, state_machine_lib], suite: 'unit')
