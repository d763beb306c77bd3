ctl_etcd_deps = [ctl_cluster_dep]
ctl_etcd_lib = static_library('cairn_ctl_etcd',
  files('auth.c', 'call.c', 'check.c', 'check_stats.c', 'commands.c', 'endpoint.c', 'key_reader.c', 'kv.c', 'lease.c',
    'lock.c', 'maintenance.c', 'member.c', 'mirror.c', 'snapshot.c', 'version.c', 'watch.c', 'watch_req.c'),
  include_directories: inc, dependencies: ctl_etcd_deps)
ctl_etcd_dep = declare_dependency(link_with: ctl_etcd_lib, include_directories: inc, dependencies: ctl_etcd_deps)
