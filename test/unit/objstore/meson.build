test('object_file', executable('object_file_test', 'file_test.c', 'bed.c',
  include_directories: inc, dependencies: [objstore_dep, sim_dep, cmocka_dep]), suite: 'unit')
test('object_s3_config', executable('object_s3_config_test', 's3_config_test.c', 'bed.c',
  include_directories: inc, dependencies: [objstore_dep, sim_dep, cmocka_dep]), suite: 'unit')
test('object_bucket', executable('object_sim_bucket_test', 'sim_bucket_test.c', 'bed.c',
  include_directories: inc, dependencies: [bucket_dep, cmocka_dep]), suite: 'unit')
foreach name : ['s3_xml', 's3_endpoint', 'sigv4']
  test('objstore_' + name, executable('objstore_' + name + '_test', name + '_test.c',
    include_directories: inc, dependencies: [objstore_dep, cmocka_dep]), suite: 'unit')
endforeach
test('object_file_os', executable('object_file_os_test', 'file_os_test.c',
  include_directories: inc, dependencies: [objstore_dep, os_dep, cmocka_dep]), suite: 'unit')
test('object_s3', executable('object_s3_test', 's3_test.c', 'bed.c', 'fake_s3.c',
  include_directories: inc, dependencies: [bucket_dep, cmocka_dep]), suite: 'unit')
