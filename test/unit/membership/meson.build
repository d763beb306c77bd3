foreach name : ['member', 'initial_cluster', 'bootstrap', 'v2store', 'peer_body', 'version', 'cluster_query', 'join_list',
    'replay']
  test('member_' + name, executable('member_' + name + '_test', name + '_test.c', link_whole: fakedb_lib,
      include_directories: [inc, include_directories('../../lib')],
      dependencies: [membership_dep, cmocka_dep]), suite: 'unit')
endforeach
