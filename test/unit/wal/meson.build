foreach name : ['wal', 'repair', 'read', 'purge']
  test('wal_' + name, executable('wal_' + name + '_test', name + '_test.c',
      files('../../lib/wal_fixture.c'), link_whole: memfs_lib,
      include_directories: [inc, include_directories('../../lib')],
      link_args: name == 'wal' ? ['-Wl,--wrap=malloc', '-Wl,--wrap=realloc', '-Wl,--wrap=calloc'] : [],
      dependencies: [wal_dep, cmocka_dep]), suite: 'unit')
endforeach
