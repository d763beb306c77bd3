foreach name : ['config', 'flags', 'settings']
  test('config_' + name, executable('config_' + name + '_test', name + '_test.c',
      c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data' + '"'],
      include_directories: inc, dependencies: [process_dep, cmocka_dep]), suite: 'unit')
endforeach
