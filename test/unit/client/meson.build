test('client_endpoint', executable('client_endpoint_test', 'endpoint_test.c',
    link_with: client_lib, include_directories: inc, dependencies: [base_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit')
# fixture.c fakes net and grpc, so only the client itself is linked.
foreach name : ['client', 'watch']
  test('client_' + name, executable('client_' + name + '_test', [name + '_test.c', 'fixture.c'],
      link_with: client_lib, include_directories: inc,
      dependencies: [base_dep, env_dep, wire_dep, cmocka_dep]),
    protocol: 'exitcode', suite: 'unit')
endforeach
