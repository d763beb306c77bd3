test('backend', executable('backend_test', 'backend_test.c', include_directories: inc,
  dependencies: [backend_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 120)
test('backend_model', executable('backend_model_test', 'model_test.c', include_directories: inc,
  dependencies: [backend_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 120)
test('backend_online_defrag', executable('backend_online_defrag_test', 'online_defrag_test.c', include_directories: inc,
  dependencies: [backend_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 120)
