# The simulated world: linked by unit fixtures and the simulator, never by the product.
sim_lib = static_library('cairn_sim',
  files('blob.c', 'disk.c', 'disk_fault.c', 'disk_file.c', 'disk_names.c', 'exec.c', 'net.c',
    'world.c'),
  include_directories: inc, dependencies: [env_dep])
sim_dep = declare_dependency(link_with: sim_lib, dependencies: [env_dep])
bucket_lib = static_library('cairn_bucket', files('bucket.c'), include_directories: inc,
  dependencies: [sim_dep, objstore_dep])
bucket_dep = declare_dependency(link_with: bucket_lib, dependencies: [sim_dep, objstore_dep])

# The simulator: whole members on it.
if get_option('tests')
  simulator_sources = files('ask.c', 'asker.c', 'auth_model.c', 'backup.c', 'client.c', 'failover.c', 'faults.c', 'greedy.c', 'level.c', 'main.c',
    'member.c', 'model.c', 'op.c', 'op_auth.c', 'options.c', 'order.c', 'pages.c', 'past.c', 'permit.c', 'quota.c', 'recover.c', 'repair.c', 'restore.c', 'revive.c', 'revive_machine.c', 'rot.c', 'run.c', 'scenario.c', 'ship.c', 'task.c', 'ship_try.c', 'slots.c', 'stops.c',
    'trace.c', 'truth.c', 'truth_auth.c', 'watch.c')
  simulator = executable('simulator', simulator_sources, include_directories: inc,
    dependencies: [sim_dep, bucket_dep, auto_restore_dep, restore_dep, threads_dep])

  # 200 seeds (the first 50 in `make test`), every scenario, and runs that must be equal.
  foreach first : ['1', '51', '101', '151']
    test('sim-seeds-' + first, simulator, args: ['--from', first, '--count', '50'],
      suite: first == '1' ? 'seeds' : 'sim', timeout: 1200)
  endforeach
  test('sim-scenarios', simulator, args: ['--scenario', 'all'], suite: 'sim', timeout: 1200)
  test('sim-twice', simulator, args: ['--from', '1', '--count', '8', '--twice'], suite: 'sim',
    timeout: 1200)
endif
