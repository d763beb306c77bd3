test('assembly', executable('assembly_test', 'assembly_test.c', include_directories: inc,
    dependencies: [assembly_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300)

assembly_cluster = static_library('assembly_cluster', 'cluster.c', include_directories: inc,
  dependencies: [assembly_dep, sim_dep, cmocka_dep])
foreach name : ['integrity', 'corruption']
  test('assembly-' + name, executable(name + '_test', name + '_test.c', include_directories: inc,
      link_with: assembly_cluster, dependencies: [assembly_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300)
endforeach
