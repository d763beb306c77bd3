foreach name : ['http', 'client', 'tls']
  test('net_' + name, executable('net_' + name + '_test', name + '_test.c', 'bed.c', link_whole: [fake_env_lib, certs_lib, memfs_lib],
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [net_dep, ssl_dep, crypto_dep, cmocka_dep]), suite: 'unit')
endforeach
