resolv_dep = cc.find_library('resolv')
os_lib = static_library('cairn_os',
  files('addr.c', 'background.c', 'cgroup.c', 'conn.c', 'connect.c', 'disk.c', 'env.c', 'errors.c', 'exec.c', 'failpoint.c',
    'failpoint_terms.c', 'host.c', 'lanes.c', 'late_file.c', 'lines.c', 'listener.c', 'log_file.c', 'log_old.c',
    'log_sink.c', 'names.c', 'out.c', 'resolve.c', 'srv.c', 'term.c', 'thread.c', 'turns.c', 'who.c'),
  include_directories: inc, dependencies: [env_dep, uv_dep, zlib_dep, resolv_dep, threads_dep])
os_dep = declare_dependency(link_with: os_lib, dependencies: [env_dep, uv_dep, zlib_dep, resolv_dep, threads_dep])
