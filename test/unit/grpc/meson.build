foreach name : ['status', 'frame', 'deadline', 'call', 'local', 'stream', 'protocol_violation']
  test('grpc_' + name, executable('grpc_' + name + '_test', name + '_test.c', link_whole: [grpc_bed_lib, fake_env_lib],
    include_directories: inc, dependencies: [grpc_dep, zlib_dep, cmocka_dep]), suite: 'unit')
endforeach
