foreach name : ['message', 'frame', 'probe']
  test('peer_' + name, executable('peer_' + name + '_test', name + '_test.c',
    include_directories: inc, dependencies: [peer_dep, cmocka_dep]), suite: 'unit')
endforeach
test('peer_cluster', executable('peer_cluster_test', 'cluster_test.c', '../../lib/peer_node.c',
  '../../lib/raft_store.c', include_directories: inc,
  dependencies: [peer_dep, sim_dep, cmocka_dep]), suite: 'unit', timeout: 300)
foreach name : ['conn_pool', 'request', 'stream']
  test('peer_' + name, executable('peer_' + name + '_test', name + '_test.c', 'fixture.c',
    include_directories: inc, dependencies: [peer_dep, sim_dep, cmocka_dep]), suite: 'unit')
endforeach
