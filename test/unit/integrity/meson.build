test('integrity_corrupt_check', executable('integrity_corrupt_check_test', 'corrupt_check_test.c', '../../lib/fakedb.c',
  include_directories: [inc, include_directories('../../lib')], dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
# The fakes precede the real core's library in the link, so they override its functions.
test('integrity_corruption_checker', executable('integrity_corruption_checker_test', 'corruption_checker_test.c',
  '../service/fixture.c', '../service/fake_core.c', '../grpc/bed.c', '../net/fake_env.c',
  include_directories: inc, dependencies: [integrity_dep, cmocka_dep]), suite: 'unit')
