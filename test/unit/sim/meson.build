test('sim', executable('sim_test', files('main.c', 'auth_model_test.c', 'disk_test.c', 'model_test.c',
    'net_test.c', 'world_test.c', '../../../sim/checkers/auth_model.c', '../../../sim/checkers/model.c', '../../../sim/checkers/authz.c'), include_directories: inc,
  dependencies: [sim_dep, env_dep, wire_dep, raft_dep, auth_dep, cmocka_dep]), suite: 'unit')
