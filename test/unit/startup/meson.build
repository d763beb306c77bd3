test('startup_machine_status', executable('startup_machine_status_test', 'machine_status_test.c',
  include_directories: inc, dependencies: [restore_dep, cmocka_dep]), suite: 'unit', timeout: 120)
test('startup_decide', executable('startup_decide_test', 'decide_test.c', '../../lib/script.c',
  c_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  include_directories: [inc, include_directories('../../lib')], dependencies: [restore_dep, cmocka_dep]),
  protocol: 'exitcode', suite: 'unit', timeout: 120)
