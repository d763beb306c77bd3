state_machine_lib = static_library('cairn_state_machine',
  files('apply.c', 'commit.c', 'compact.c', 'db_generation.c', 'index_file.c', 'state_machine.c', 'read.c'),
  include_directories: inc, dependencies: [apply_dep, env_dep])
state_machine_dep = declare_dependency(link_with: state_machine_lib, dependencies: [apply_dep, env_dep])
