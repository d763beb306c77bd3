# The fakes precede the real core's library in the link, so they override its functions.
foreach name : ['cluster', 'kv', 'lease', 'lock', 'maintenance', 'peer_handlers', 'compaction_schedule']
  test('service_' + name, executable('service_' + name + '_test', name + '_test.c', 'fixture.c', 'fake_core.c',
    '../grpc/bed.c', '../net/fake_env.c',
    include_directories: inc, dependencies: [service_dep, cmocka_dep]), suite: 'unit')
endforeach
test('service_auth', executable('service_auth_test', 'auth_test.c', 'fixture.c', 'fake_core.c',
  '../grpc/bed.c', '../net/fake_env.c',
  include_directories: inc, dependencies: [service_dep, sim_dep, cmocka_dep]), suite: 'unit')
test('service_login_queue', executable('service_login_queue_test', 'login_queue_test.c',
  include_directories: inc, dependencies: [service_dep, cmocka_dep]), suite: 'unit')
