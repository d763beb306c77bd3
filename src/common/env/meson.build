env_lib = static_library('cairn_env', files('data_dir.c', 'fs_util.c', 'timer_heap.c', 'io_priority.c'),
  include_directories: inc, dependencies: [base_dep, threads_dep])
env_dep = declare_dependency(link_with: env_lib, dependencies: [base_dep, threads_dep])
