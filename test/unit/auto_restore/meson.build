test('restore_barrier', executable('restore_barrier_test', 'restore_barrier_test.c',
  include_directories: inc, dependencies: [auto_restore_dep, cmocka_dep]), suite: 'unit', timeout: 120)
