wire_test_args = ['-DTEST_DATA="' + meson.project_source_root() / 'test/data/wire' + '"']
foreach name : ['kv', 'txn', 'raft_request', 'response', 'pb', 'watch_req']
  test('wire_' + name, executable('wire_' + name + '_test', name + '_test.c',
      c_args: wire_test_args, dependencies: [wire_dep, proto_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit')
endforeach
