# On the simulated disk: sim stands above bolt, but a test may use both.
foreach name : ['cache', 'page', 'free_extents', 'freelist', 'tree', 'file', 'check', 'model', 'relocate', 'pack', 'corruption', 'checksum', 'freelist_rebuild']
  test('bolt_' + name, executable('bolt_' + name + '_test', name + '_test.c', include_directories: inc,
    dependencies: [bolt_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300,
    env: ['BOLT_TEST_DATA=' + meson.project_source_root() / 'test/data/bolt'])
endforeach
# On the real disk: the simulated one is for one thread.
test('bolt_threads', executable('bolt_threads_test', 'threads_test.c', include_directories: inc,
  dependencies: [bolt_dep, sim_dep, os_dep, cmocka_dep]), suite: 'unit', timeout: 300)
