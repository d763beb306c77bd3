foreach name : ['apply', 'auth']
  test(name == 'apply' ? 'apply' : 'apply_' + name, executable(name == 'apply' ? 'apply_test' : 'apply_' + name + '_test',
    name + '_test.c', include_directories: inc, dependencies: [apply_dep, sim_dep, cmocka_dep]),
    suite: 'unit', timeout: 120)
endforeach
test('apply_golden', executable('apply_golden_test', 'golden_test.c', '../../lib/script.c', '../../lib/script_requests.c',
  c_args: '-DSOURCE_ROOT="' + meson.project_source_root() + '"',
  include_directories: inc, dependencies: [apply_dep, sim_dep, cmocka_dep]), suite: 'unit')
