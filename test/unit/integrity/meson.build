test('integrity_hash_check', executable('integrity_hash_check_test', 'hash_check_test.c', '../../lib/fakedb.c',
  include_directories: [inc, include_directories('../../lib')], dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
# The fakes precede the real core's library in the link, so they override its functions.
test('integrity_hash_check_runner', executable('integrity_hash_check_runner_test', 'hash_check_runner_test.c',
  '../service/fixture.c', '../service/fake_core.c', '../grpc/bed.c', '../net/fake_env.c',
  include_directories: inc, dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
