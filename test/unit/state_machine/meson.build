test('state_machine', executable('state_machine_test', 'state_machine_test.c', include_directories: inc,
  dependencies: [state_machine_dep, sim_dep, cmocka_dep]), suite: 'unit')
