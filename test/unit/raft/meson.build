raft_script_sources = files('../../lib/script.c', '../../lib/raft_text.c',
  '../../lib/raft_store.c', '../../lib/raft_envelope.c', '../../lib/raft_interaction.c',
  '../../lib/raft_node.c', '../../lib/raft_quorum_script.c')

test('raft_golden', executable('raft_golden_test', 'golden_test.c', raft_script_sources,
    c_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
    dependencies: [raft_dep, cmocka_dep]), suite: 'unit')

foreach name : ['raftpb', 'quorum', 'confchange', 'log']
  test('raft_' + name, executable('raft_' + name + '_test', name + '_test.c',
      include_directories: [inc, include_directories('../../lib')],
      dependencies: [raft_dep, cmocka_dep]), suite: 'unit')
endforeach

test('raft_cluster', executable('raft_cluster_test', 'cluster_test.c',
    files('../../lib/raft_cluster.c', '../../lib/raft_store.c'),
    dependencies: [raft_dep, cmocka_dep]), suite: 'unit')

test('raft', executable('raft_test', 'raft_test.c',
    link_args: ['-Wl,--wrap=malloc', '-Wl,--wrap=realloc', '-Wl,--wrap=calloc'],
    dependencies: [raft_dep, cmocka_dep]), suite: 'unit')
