# These tests use the simulated disk. sim is a higher layer than bolt, but a test may use both.
foreach name : ['cache', 'page', 'free_extents', 'freelist', 'tree', 'file', 'check', 'model', 'relocate', 'fill_factor', 'corruption', 'checksum', 'freelist_rebuild']
  test('bolt_' + name, executable('bolt_' + name + '_test', name + '_test.c', include_directories: inc,
    dependencies: [bolt_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300,
    env: ['BOLT_TEST_DATA=' + meson.project_source_root() / 'test/data/bolt'])
endforeach
# This test uses the real disk, because the simulated one is single-threaded.
test('bolt_threads', executable('bolt_threads_test', 'threads_test.c', include_directories: inc,
  dependencies: [bolt_dep, sim_dep, os_dep, cmocka_dep]), suite: 'unit', timeout: 300)
