test('server_run', executable('server_run_test', 'run_test.c',
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [server_dep, cmocka_dep]), suite: 'unit')
