test('node', executable('node_test', 'node_test.c', include_directories: inc,
    dependencies: [node_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300)

node_cluster = static_library('node_cluster', 'cluster.c', include_directories: inc,
  dependencies: [node_dep, sim_dep, cmocka_dep])
foreach name : ['integrity', 'corruption']
  test('node-' + name, executable(name + '_test', name + '_test.c', include_directories: inc,
      link_with: node_cluster, dependencies: [node_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300)
endforeach
