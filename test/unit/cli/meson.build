foreach name : ['cli', 'print', 'print_text']
  test('cli_' + name, executable('cli_' + name + '_test', name + '_test.c',
      c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data' + '"'],
      include_directories: inc, dependencies: [cli_dep, cmocka_dep]), suite: 'unit')
endforeach
