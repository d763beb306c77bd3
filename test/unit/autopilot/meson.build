test('autopilot_decide', executable('autopilot_decide_test', 'decide_test.c',
    dependencies: [autopilot_dep, cmocka_dep]), suite: 'unit')
