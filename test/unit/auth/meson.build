foreach name : ['ranges', 'record', 'store']
  test('auth_' + name, executable('auth_' + name + '_test', name + '_test.c', link_whole: fakedb_lib,
      include_directories: [inc, include_directories('../../lib')],
      dependencies: [auth_dep, cmocka_dep]), suite: 'unit')
endforeach
foreach name : ['jwt', 'password', 'token']
  test('auth_' + name, executable('auth_' + name + '_test', name + '_test.c', link_whole: memfs_lib,
      include_directories: [inc, include_directories('../..')],
      dependencies: [auth_dep, cmocka_dep]), suite: 'unit', timeout: 120)
endforeach
