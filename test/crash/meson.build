crash_lib = static_library('cairn_crash', files('crash.c'), include_directories: inc,
  dependencies: [sim_dep])
crash_dep = declare_dependency(link_with: crash_lib, dependencies: [sim_dep])

test('crash-selftest', executable('crash_selftest', files('selftest.c'), include_directories: inc,
  dependencies: [crash_dep, cmocka_dep]), suite: 'crash')

crash_test_inc = [inc, include_directories('../lib')]
member_crash_sources = files('member_crash.c', 'member_model.c', '../lib/member_fixture.c')
member_crash = executable('member_crash', member_crash_sources, include_directories: crash_test_inc,
  dependencies: [crash_dep, node_dep])
foreach group : ['basic', 'files', 'compact', 'misc', 'double', 'mutants', 'cut']
  test('crash-' + group, member_crash, args: group, suite: 'crash', timeout: 900)
endforeach

install_crash = executable('install_crash', 'install_crash.c', link_whole: cluster_fixture_lib,
  include_directories: crash_test_inc, dependencies: [crash_dep, driver_dep, backup_datadir_dep])
foreach group : ['once', 'again', 'cut']
  test('crash-install-' + group, install_crash, args: group, suite: 'crash', timeout: 900)
endforeach

restore_crash = executable('restore_crash', 'restore_crash.c', link_whole: member_fixture_lib,
  include_directories: crash_test_inc, dependencies: [crash_dep, node_dep, backup_datadir_dep])
foreach group : ['new', 'volumes', 'cut', 'errors', 'alarms']
  test('crash-restore-' + group, restore_crash, args: group, suite: 'crash', timeout: 300)
endforeach

staging_crash = executable('staging_crash', 'staging_crash.c', link_whole: member_fixture_lib,
  include_directories: crash_test_inc, dependencies: [crash_dep, node_dep, backup_datadir_dep])
foreach group : ['inside', 'outside', 'cut']
  test('crash-staging-' + group, staging_crash, args: group, suite: 'crash', timeout: 300)
endforeach

startup_crash = executable('startup_crash', 'startup_crash.c', include_directories: inc, dependencies: machine_dep)
foreach group : ['create', 'bootstrap', 'seed', 'lost-data-disk', 'removed']
  test('crash-startup-' + group, startup_crash, args: group, suite: 'crash', timeout: 300)
endforeach

standby_switch_crash = executable('standby_switch_crash', 'standby_switch_crash.c', link_whole: member_fixture_lib,
  include_directories: crash_test_inc, dependencies: [crash_dep, standby_dep])
foreach group : ['planned', 'forced', 'reseed', 'cut', 'double']
  test('crash-standby-switch-' + group, standby_switch_crash, args: group, suite: 'crash', timeout: 300)
endforeach

# A group that is renamed in only one place must not pass without running anything.
test('crash-unknown-group', member_crash, args: 'no-such-group', suite: 'crash', should_fail: true)
test('crash-staging-unknown-group', staging_crash, args: 'no-such-group', suite: 'crash',
  should_fail: true)

# Mutation tests: the affected sources, compiled again with a deliberate bug.
foreach mutant : ['SEAL_PAST_DURABLE', 'META_FIRST']
  mutant_exe = executable('member_crash_' + mutant.to_lower(), member_crash_sources,
    '../../src/store/backend/backend.c', '../../src/store/backend/batch.c', '../../src/store/backend/deferred_removals.c', '../../src/store/backend/revision_key.c',
    '../../src/store/backend/online_defrag.c', '../../src/store/backend/write_buffer.c', '../../src/store/backend/view.c',
    '../../src/member/core/apply.c', '../../src/member/state_machine/commit.c', '../../src/store/bolt/commit.c',
    include_directories: crash_test_inc, c_args: '-DCAIRN_MUTANT_' + mutant,
    dependencies: [crash_dep, node_dep])
  test('crash-mutant-' + mutant.to_lower(), mutant_exe, args: 'mutants', suite: 'crash',
    timeout: 600)
endforeach
