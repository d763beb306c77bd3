# The fakes precede the real core's library in the link, so they override its functions.
foreach name : ['cluster', 'kv', 'lease', 'lock', 'maintenance', 'peer_handlers', 'compaction_schedule']
  test('service_' + name, executable('service_' + name + '_test', name + '_test.c', link_whole: [service_fixture_lib, grpc_bed_lib, fake_env_lib],
    include_directories: inc, dependencies: [service_dep, cmocka_dep]), suite: 'unit')
endforeach
test('service_auth', executable('service_auth_test', 'auth_test.c', link_whole: [service_fixture_lib, grpc_bed_lib, fake_env_lib],
  include_directories: inc, dependencies: [service_dep, sim_dep, cmocka_dep]), suite: 'unit')
test('service_login_queue', executable('service_login_queue_test', 'login_queue_test.c',
  include_directories: inc, dependencies: [service_dep, cmocka_dep]), suite: 'unit')
