backup_deps = [objstore_dep, restore_dep, schema_dep, mvcc_dep, zstd_dep, service_dep, driver_dep, net_dep, metrics_dep]
backup_lib = static_library('cairn_backup',
  files('agent.c', 'agent_election.c', 'agent_status.c', 'quorum_check.c', 'observer.c',
    'presence_check.c', 'presence_check_results.c', 'db_builder.c', 'catalog.c', 'chain.c', 'verify.c', 'cms.c', 'fetch.c',
    'snapshot_fingerprints.c', 'restored_cluster.c', 'key_history.c', 'base_backup.c', 'retention.c', 'change_log.c', 'lister.c', 'time_marks.c', 'object_name.c', 'timeline_origin.c', 'object_format.c',
    'restore_plan.c', 'replay.c', 'repo.c', 'reservation.c', 'seal.c', 'uploader.c',
    'uploader_control.c', 'uploader_compare.c', 'uploader_search.c', 'uploader_base.c', 'uploader_own_timelines.c', 'uploader_time_marks.c',
    'status.c', 'status_wire.c', 'repo_probe.c', 'prune.c', 'timeline.c', 'uploader_election.c'),
  include_directories: inc, dependencies: backup_deps)
backup_dep = declare_dependency(link_with: backup_lib, include_directories: inc,
  dependencies: backup_deps)
