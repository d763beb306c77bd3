foreach name : ['audit_fields']
  test('server_' + name, executable('server_' + name + '_test', name + '_test.c',
      include_directories: inc, dependencies: [server_dep, cmocka_dep]), suite: 'unit')
endforeach

test('server_tls', executable('server_tls_test', 'tls_test.c',
    files('../../lib/certs.c', '../../lib/memfs.c'),
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [server_dep, ssl_dep, crypto_dep, cmocka_dep]), suite: 'unit')

test('server_run', executable('server_run_test', 'run_test.c',
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [server_dep, cmocka_dep]), suite: 'unit')
