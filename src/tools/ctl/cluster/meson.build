ctl_cluster_deps = [ctl_doctor_dep]
ctl_cluster_lib = static_library('cairn_ctl_cluster',
  files('commands.c', 'member_check.c', 'member_replace.c', 'standby.c', 'top.c', 'top_cmd.c', 'upgrade.c'),
  include_directories: inc, dependencies: ctl_cluster_deps)
ctl_cluster_dep = declare_dependency(link_with: ctl_cluster_lib, include_directories: inc, dependencies: ctl_cluster_deps)
