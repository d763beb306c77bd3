test('integrity_hash_check', executable('integrity_hash_check_test', 'hash_check_test.c', link_whole: fakedb_lib,
  include_directories: [inc, include_directories('../../lib')], dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
# The fakes precede the real core's library in the link, so they override its functions.
test('integrity_hash_check_runner', executable('integrity_hash_check_runner_test', 'hash_check_runner_test.c', link_whole: [service_fixture_lib, grpc_bed_lib, fake_env_lib],
  include_directories: inc, dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
