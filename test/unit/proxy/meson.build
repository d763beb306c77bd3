test('proxy_targets', executable('proxy_targets_test', 'gateway_targets_test.c', include_directories: inc,
  dependencies: [proxy_dep, cmocka_dep]), suite: 'unit')
test('proxy_tcpproxy', executable('proxy_tcpproxy_test', 'tcpproxy_test.c', include_directories: inc,
  dependencies: [proxy_dep, sim_dep, cmocka_dep]), suite: 'unit')
test('proxy_namespace', executable('proxy_namespace_test', 'namespace_test.c', include_directories: inc,
  dependencies: [proxy_dep, proto_dep, cmocka_dep]), suite: 'unit')
# The test fakes the calls to the cluster, so the client library is not linked.
test('proxy_upstream', executable('proxy_upstream_test', 'upstream_test.c', include_directories: inc,
  dependencies: [proxy_dep, cmocka_dep]), suite: 'unit')
