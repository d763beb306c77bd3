test('process_run', executable('process_run_test', 'run_test.c',
    include_directories: [inc, include_directories('../../lib')],
    dependencies: [process_dep, cmocka_dep]), suite: 'unit')
