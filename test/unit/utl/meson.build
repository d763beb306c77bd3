foreach name : ['utl']
  test('utl_' + name, executable('utl_' + name + '_test', name + '_test.c',
      c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data' + '"'],
      include_directories: inc, dependencies: [utl_dep, cmocka_dep]), suite: 'unit')
endforeach
