foreach name : ['compat_version', 'schema']
  test('schema_' + name, executable('schema_' + name + '_test', name + '_test.c', link_whole: fakedb_lib,
      include_directories: [inc, include_directories('../../lib')],
      dependencies: [schema_dep, cmocka_dep]), suite: 'unit')
endforeach
