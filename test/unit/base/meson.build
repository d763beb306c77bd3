base_test_args = ['-DTEST_DATA="' + meson.project_source_root() / 'test/data/base' + '"']
foreach name : ['buffers', 'gocompat', 'gocompat_sort', 'hash', 'map_heap', 'json', 'log_limit', 'rate_limiter', 'pool', 'encoding',
    'url', 'wire_scan']
  test('base_' + name, executable('base_' + name + '_test', name + '_test.c',
      c_args: base_test_args, dependencies: [base_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit')
endforeach
