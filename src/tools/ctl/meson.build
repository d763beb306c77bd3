ctl_deps = [cli_dep, health_dep, kube_dep, metrics_dep, utl_dep, client_dep, certificates_dep]
ctl_lib = static_library('cairn_ctl',
  files('config_apply.c', 'config_file.c', 'ctl.c', 'decode.c', 'discovery.c', 'endpoint_select.c', 'error_hints.c',
    'error_report.c', 'kv_req.c', 'member_query.c', 'peer_port.c', 'range_pager.c', 'runtime.c', 'service.c',
    'local_member.c', 'txn.c'),
  include_directories: inc, dependencies: ctl_deps)
ctl_dep = declare_dependency(link_with: ctl_lib, include_directories: inc, dependencies: ctl_deps)

foreach group : ['backup', 'doctor', 'cluster', 'machine', 'etcd']
  subdir(group)
endforeach
ctl_all_dep = declare_dependency(dependencies: [ctl_etcd_dep, ctl_machine_dep])
