backup_uploader_deps = [backup_repository_dep, service_dep, driver_dep, net_dep, metrics_dep, proto_dep]
backup_uploader_lib = static_library('cairn_backup_uploader',
  files('agent.c', 'agent_election.c', 'agent_status.c', 'distrust.c', 'monitor.c', 'observer.c',
    'presence_check.c', 'presence_check_results.c',
    'prune.c', 'quorum_check.c', 'repo_probe.c', 'status.c', 'status_wire.c', 'uploader.c', 'uploader_base.c',
    'uploader_compare.c', 'uploader_control.c', 'uploader_election.c', 'uploader_own_timelines.c', 'uploader_search.c',
    'uploader_time_marks.c'),
  include_directories: inc, dependencies: backup_uploader_deps)
backup_uploader_dep = declare_dependency(link_with: backup_uploader_lib, include_directories: inc,
  dependencies: backup_uploader_deps)
