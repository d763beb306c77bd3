test('certificates_server_tls', executable('certificates_server_tls_test', 'server_tls_test.c', link_whole: [certs_lib, memfs_lib],
  include_directories: [inc, include_directories('../../lib')],
  dependencies: [certificates_dep, ssl_dep, crypto_dep, cmocka_dep]), suite: 'unit')
