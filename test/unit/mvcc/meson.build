# The fake backend is compiled into each test program, in place of cairn_backend.
mvcc_test_sources = files('index_model.c', 'store_model.c', 'txn_parse.c',
  meson.project_source_root() / 'test/lib/fake_backend.c')
mvcc_test_lib = static_library('mvcc_test', mvcc_test_sources,
  include_directories: [inc, include_directories('../..')], dependencies: [mvcc_dep])
foreach name : ['keyindex', 'keytree', 'store', 'range_plan', 'hash', 'txn_check', 'txn', 'compact', 'removal_queue',
    'packed', 'revset', 'watch', 'prefix_stats', 'copy_revision']
  test('mvcc_' + name, executable('mvcc_' + name + '_test', name + '_test.c',
    objects: mvcc_test_lib.extract_all_objects(recursive: false),
    include_directories: include_directories('../..'),
    dependencies: [mvcc_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit')
endforeach
test('mvcc_index_file', executable('mvcc_index_file_test', 'index_file_test.c',
  objects: mvcc_test_lib.extract_all_objects(recursive: false), link_whole: memfs_lib,
  include_directories: [include_directories('../..'), include_directories('../../lib')],
  dependencies: [mvcc_dep, cmocka_dep]), protocol: 'exitcode', suite: 'unit')
test('mvcc_db_read', executable('mvcc_db_read_test', 'db_read_test.c', link_whole: memfs_lib,
  include_directories: [include_directories('../..'), include_directories('../../lib')],
  dependencies: [mvcc_dep, os_dep, cmocka_dep]),
  env: ['BOLT_TEST_DATA=' + meson.project_source_root() / 'test/data/bolt'],
  protocol: 'exitcode', suite: 'unit')
test('mvcc_golden', executable('mvcc_golden_test', 'golden_test.c',
  files('../../lib/script.c', '../../lib/script_requests.c', '../../lib/store_script.c', '../../lib/fake_backend.c'),
  c_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  include_directories: include_directories('../..'),
  dependencies: [mvcc_dep, cmocka_dep]), protocol: 'exitcode', suite: 'unit')
