test('kube_state', executable('kube_state_test', 'state_test.c',
    c_args: ['-DTEST_DATA="' + meson.project_source_root() / 'test/data' + '"'],
    include_directories: inc, dependencies: [kube_dep, wire_dep, cmocka_dep]), suite: 'unit')
