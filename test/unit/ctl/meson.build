foreach name : ['doctor', 'top', 'error_hints', 'txn', 'undo', 'watch_req']
  test('ctl_' + name, executable('ctl_' + name + '_test', name + '_test.c',
      c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data' + '"'],
      include_directories: inc, dependencies: [ctl_all_dep, cmocka_dep]), suite: 'unit')
endforeach

test('ctl_sleep', executable('ctl_sleep_test', 'sleep_test.c', link_whole: fake_env_lib,
    include_directories: inc, dependencies: [ctl_all_dep, cmocka_dep]), suite: 'unit')
