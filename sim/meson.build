# The simulated environment. Linked by test fixtures and the simulator, never by the product.
sim_lib = static_library('cairn_sim',
  files('world/blob.c', 'world/disk.c', 'world/disk_fault.c', 'world/disk_file.c', 'world/disk_dir.c', 'world/exec.c', 'world/net.c',
    'world/world.c'),
  include_directories: inc, dependencies: [env_dep])
sim_dep = declare_dependency(link_with: sim_lib, dependencies: [env_dep])
bucket_lib = static_library('cairn_bucket', files('world/bucket.c'), include_directories: inc,
  dependencies: [sim_dep, objstore_dep])
bucket_dep = declare_dependency(link_with: bucket_lib, dependencies: [sim_dep, objstore_dep])

# The simulator, which runs complete members in that environment.
if get_option('tests')
  machine_deps = [bucket_dep, restore_dep, standby_dep, threads_dep]
  machine_dep = declare_dependency(dependencies: machine_deps,
    link_with: static_library('cairn_machine', files('world/machine.c', 'world/task.c'), include_directories: inc, dependencies: machine_deps))
  simulator_sources = files('clients/admin_request.c', 'clients/auth_client.c', 'checkers/auth_model.c', 'clients/snapshot_client.c', 'clients/client.c', 'checkers/failover.c', 'scenarios/faults.c', 'clients/greedy_client.c', 'scenarios/compat_version.c', 'main.c',
    'checkers/model.c', 'clients/op.c', 'clients/op_auth.c', 'options.c', 'checkers/range_sort.c', 'checkers/db_checker.c', 'scenarios/disk_rollback.c', 'checkers/authz.c', 'scenarios/nospace_operator.c', 'scenarios/quorum_loss.c', 'scenarios/restore.c', 'scenarios/corruption.c', 'run.c', 'scenarios/scenario.c', 'checkers/backup_checker.c', 'scenarios/backup_faults.c', 'slots.c', 'checkers/shutdown_checker.c',
    'trace.c', 'checkers/state_checker.c', 'checkers/state_checker_auth.c', 'clients/watch_client.c')
  simulator = executable('simulator', simulator_sources, include_directories: inc,
    dependencies: [machine_dep, backup_datadir_dep])

  # Seeds 1 to 50 run in `make test`, and the suite `sim` in CI. tools/test/run_tests.py --list names the tiers of the others.
  foreach first : range(1, 200, 25)
    test('sim-seeds-@0@'.format(first), simulator, args: ['--from', first.to_string(), '--count', '25'],
      suite: first <= 50 ? 'seeds' : 'sim-more', timeout: 1200)
  endforeach
  foreach scenario : ['crash-under-load', 'watch-resumed', 'auth-lagging-member', 'database-lost', 'quota', 'backed-up', 'wipes',
      'membership-and-crashes', 'leases-leader-changes', 'version-upgrade']
    test('sim-' + scenario, simulator, args: ['--scenario', scenario], suite: 'sim', timeout: 1200)
  endforeach
  test('sim-scenarios', simulator, args: ['--scenario', 'all'], suite: 'sim-scenarios', timeout: 1200, priority: 1)
  test('sim-scenarios-more', simulator, args: ['--scenario', 'all', '--from', '2', '--count', '4'], suite: 'sim-more',
    timeout: 2400, priority: 1)
  test('sim-twice', simulator, args: ['--from', '1', '--count', '2', '--twice'], suite: 'sim', timeout: 1200)
  test('sim-twice-more', simulator, args: ['--from', '3', '--count', '6', '--twice'], suite: 'sim-scenarios', timeout: 1200)

  # The simulation of --join. `make sim-join` runs more wipes.
  self_replace = executable('self_replace',
    files('scenarios/self_replace.c', 'checkers/self_replace_checker.c'),
    include_directories: inc, dependencies: machine_dep)
  test('sim-join', self_replace, args: ['--wipes', '20', '--twice'], suite: 'sim', timeout: 1200)
  test('sim-join-more', self_replace, args: ['--wipes', '100', '--twice'], suite: 'sim-scenarios', timeout: 1200)

  # Mistakes with two clusters. `make sim-join` runs more seeds.
  two_clusters = executable('two_clusters', files('scenarios/two_clusters.c', 'scenarios/two_clusters_returns.c'), include_directories: inc, dependencies: machine_dep)
  test('sim-two-clusters', two_clusters, args: ['--count', '25'], suite: 'sim', timeout: 1200)
  test('sim-restores', two_clusters, args: ['--restores', '--count', '25'], suite: 'sim', timeout: 1200)
  test('sim-returns', two_clusters, args: ['--returns', '--count', '12'], suite: 'sim', timeout: 1200)
  test('sim-coordinator-rejoins', two_clusters, args: ['--restores', '--seed', '978'], suite: 'sim', timeout: 1200)

  # The simulation of a standby. `make sim-standby` runs more seeds.
  sim_standby = executable('standby', files('scenarios/standby.c', 'checkers/standby_checker.c'),
    include_directories: inc, dependencies: machine_dep)
  test('sim-standby', sim_standby, args: ['--count', '20', '--twice'], suite: 'sim', timeout: 1200)
endif
