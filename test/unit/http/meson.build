foreach name : ['output', 'h1', 'h2', 'h2_check', 'client_quota']
  test('http_' + name, executable('http_' + name + '_test', name + '_test.c',
    include_directories: inc, dependencies: [http_dep, cmocka_dep]), suite: 'unit')
endforeach
test('http_hpack', executable('http_hpack_test', 'hpack_test.c',
  include_directories: inc, dependencies: [http_dep, nghttp2_dep, cmocka_dep]), suite: 'unit')
