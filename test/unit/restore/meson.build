test('restore_new_cluster', executable('restore_new_cluster_test', 'new_cluster_test.c',
  include_directories: inc, dependencies: [restore_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit')
