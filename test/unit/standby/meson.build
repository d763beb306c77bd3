test('standby_assemble', executable('standby_assemble_test', 'assemble_test.c',
    dependencies: [standby_dep, cmocka_dep]), suite: 'unit')
