test('snap', executable('snap_test', 'snap_test.c', link_whole: memfs_lib,
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [snap_dep, cmocka_dep]), suite: 'unit')
