test('os', executable('os_test',
  files('main.c', 'disk_test.c', 'exec_test.c', 'failpoint_test.c', 'host_test.c', 'async_log_test.c',
    'log_file_test.c', 'log_sink_test.c', 'net_test.c', 'send_queue_test.c', 'dns_srv_test.c', 'thread_test.c', 'loop_monitor_test.c'),
  include_directories: inc, dependencies: [os_dep, zlib_dep, cmocka_dep]), suite: 'unit')

test('os_cgroup', executable('os_cgroup_test', 'cgroup_test.c',
  include_directories: inc, dependencies: [os_dep, cmocka_dep]), suite: 'unit')

test('os_clock_step', executable('os_clock_step_test', 'clock_step_test.c', link_args: ['-Wl,--wrap=clock_gettime'],
  include_directories: inc, dependencies: [os_dep, cmocka_dep]), suite: 'unit')

executable('crasher', 'crasher.c', include_directories: inc, dependencies: os_dep)
