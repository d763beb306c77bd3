# One directory tests all modules of src/member/backup, because most tests write a backup and then restore it.
backup_deps = [backup_uploader_dep, backup_reader_dep]
foreach name : ['object_name', 'time_marks', 'object_format', 'restore_plan', 'db_builder', 'retention', 'timeline_origin', 'status', 'uploader_election', 'replacement']
  test('backup_' + name, executable('backup_' + name + '_test', name + '_test.c',
    include_directories: inc, dependencies: [backup_deps, sim_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit', timeout: 120)
endforeach
test('backup_uploader', executable('backup_uploader_test', 'uploader_test.c', link_whole: member_fixture_lib,
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [node_dep, backup_reader_dep, bucket_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit', timeout: 300)
test('backup_restored_cluster', executable('backup_restored_cluster_test', 'restored_cluster_test.c',
  include_directories: inc, dependencies: [backup_deps, bucket_dep, cmocka_dep]), suite: 'unit', timeout: 120)
foreach name : ['lister', 'prune']
  test('backup_' + name, executable('backup_' + name + '_test', name + '_test.c', '../objstore/bed.c',
    include_directories: inc, dependencies: [backup_deps, bucket_dep, cmocka_dep]), suite: 'unit', timeout: 120)
endforeach
test('backup_cms', executable('backup_cms_test', 'cms_test.c', link_whole: [certs_lib, memfs_lib],
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [backup_deps, crypto_dep, cmocka_dep]), protocol: 'exitcode', suite: 'unit', timeout: 120)
test('backup_verify', executable('backup_verify_test', 'verify_test.c', link_whole: member_fixture_lib,
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [node_dep, backup_reader_dep, bucket_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit', timeout: 300)
test('backup_model', executable('backup_model_test', 'model_test.c', 'model_world.c', 'model_copy.c', link_whole: [member_fixture_lib, certs_lib, memfs_lib],
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [node_dep, backup_reader_dep, bucket_dep, crypto_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit', timeout: 300)
foreach name : ['age_cost', 'age_clock']
  test('backup_' + name, executable('backup_' + name + '_test', name + '_test.c', 'age_fixture.c', 'age_generator.c',
    link_whole: member_fixture_lib, include_directories: [inc, include_directories('../../lib')],
    dependencies: [node_dep, backup_reader_dep, bucket_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit', timeout: 600)
endforeach
test('backup_seal', executable('backup_seal_test', 'seal_test.c', link_whole: [certs_lib, memfs_lib],
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [backup_deps, crypto_dep, cmocka_dep]), protocol: 'exitcode', suite: 'unit', timeout: 120)
test('backup_golden', executable('backup_golden_test', 'golden_test.c', '../../lib/script.c',
  c_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  include_directories: inc, dependencies: [backup_deps, cmocka_dep]), protocol: 'exitcode', suite: 'unit')
test('restore_new_cluster', executable('restore_new_cluster_test', 'new_cluster_test.c',
  include_directories: inc, dependencies: [backup_datadir_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit')
