resolv_dep = cc.find_library('resolv')
os_lib = static_library('cairn_os',
  files('addr.c', 'memory.c', 'priority.c', 'cgroup.c', 'conn.c', 'connect.c', 'crash.c', 'disk.c', 'env.c', 'errors.c', 'exec.c', 'failpoint.c',
    'failpoint_terms.c', 'host.c', 'workers.c', 'async_log.c', 'stdin_reader.c', 'listener.c', 'log_file.c', 'log_retention.c',
    'log_sink.c', 'lookup.c', 'name_check.c', 'send_queue.c', 'dns_srv.c', 'symptoms.c', 'tcp_counters.c', 'terminal.c', 'thread.c', 'loop_monitor.c', 'port_owner.c', 'user.c',
    'user_file.c', 'private_dir.c'),
  include_directories: inc, dependencies: [env_dep, uv_dep, zlib_dep, resolv_dep, threads_dep])
os_dep = declare_dependency(link_with: os_lib, dependencies: [env_dep, uv_dep, zlib_dep, resolv_dep, threads_dep])
