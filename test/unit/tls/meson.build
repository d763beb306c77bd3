foreach name : ['cipher', 'client_expiry', 'conn', 'context', 'selfcert', 'validity', 'go_compat']
  test('tls_' + name, executable('tls_' + name + '_test', name + '_test.c', 'bed.c', link_whole: [certs_lib, memfs_lib],
      include_directories: [inc, include_directories('../../lib')],
      c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data/tls' + '"'],
      dependencies: [tls_dep, ssl_dep, crypto_dep, cmocka_dep, threads_dep]), suite: 'unit', timeout: 300)
endforeach
