# The tools.  cli, print and ctl_txn are pure (base and wire only): tests and fuzzers link cmd_pure.
cmd_pure_lib = static_library('cairn_cmd_pure',
  files('cli.c', 'cli_complete.c', 'cli_env.c', 'cli_flag.c', 'cli_help.c', 'ctl_kv_req.c', 'ctl_rc.c', 'ctl_txn.c',
    'ctl_watch_req.c', 'doctor.c', 'doctor_checks.c', 'kube.c', 'persona.c', 'print.c', 'print_auth.c',
    'print_cluster.c', 'print_json.c', 'print_kv.c', 'print_table.c', 'print_text.c', 'size.c', 'top.c', 'trouble.c', 'undo.c'),
  include_directories: inc, dependencies: [base_dep, wire_dep, proto_dep])
cmd_pure_dep = declare_dependency(link_with: cmd_pure_lib, include_directories: inc,
  dependencies: [base_dep, wire_dep, proto_dep])

# Made anew with every commit, so it stands by itself.
commit_c = vcs_tag(command: [files('../../../tools/commit.sh'), get_option('commit')], input: 'commit.c.in',
  output: 'commit.c', replace_string: '@COMMIT@', fallback: '')
commit_lib = static_library('cairn_commit', commit_c, include_directories: inc, dependencies: [base_dep])
commit_dep = declare_dependency(link_with: commit_lib, dependencies: [base_dep])

cmd_utl_lib = static_library('cairn_cmd_utl',
  files('backup_cmd.c', 'scratch.c', 'utl_backup.c', 'utl_cmds.c', 'utl_copy.c', 'utl_db.c', 'utl_defrag.c', 'utl_migrate.c',
    'utl_mount.c', 'utl_recover.c', 'utl_restore.c'),
  include_directories: inc,
  dependencies: [cmd_pure_dep, commit_dep, os_dep, bolt_dep, wal_dep, snap_dep, schema_dep, backend_dep,
    backup_dep, restore_dep, mvcc_dep, core_dep, assembly_dep])
cmd_utl_dep = declare_dependency(link_with: cmd_utl_lib, include_directories: inc,
  dependencies: [cmd_pure_dep, commit_dep, os_dep, bolt_dep, wal_dep, snap_dep, schema_dep, backend_dep,
    backup_dep, restore_dep, mvcc_dep, core_dep, assembly_dep])

cmd_ctl_lib = static_library('cairn_cmd_ctl',
  files('bundle.c', 'ctl.c', 'ctl_auth.c', 'ctl_backup.c', 'ctl_backup_poll.c', 'ctl_backup_read.c', 'ctl_call.c', 'ctl_check.c', 'ctl_check_stats.c',
    'ctl_cmds.c', 'ctl_discovery.c', 'ctl_doctor.c', 'ctl_endpoint.c', 'ctl_kv.c', 'ctl_lease.c', 'ctl_lock.c',
    'ctl_look.c', 'ctl_maint.c', 'ctl_member.c', 'ctl_members.c', 'ctl_mirror.c', 'ctl_pages.c', 'ctl_pick.c', 'ctl_quota.c', 'ctl_replace.c', 'ctl_run.c',
    'ctl_snapshot.c', 'ctl_top.c', 'ctl_trouble.c', 'ctl_undo.c', 'ctl_upgrade.c', 'ctl_version.c', 'ctl_watch.c',
    'old_state.c'),
  include_directories: inc, dependencies: [cmd_utl_dep, client_dep, metrics_dep])
cmd_ctl_dep = declare_dependency(link_with: cmd_ctl_lib, include_directories: inc,
  dependencies: [cmd_utl_dep, client_dep, metrics_dep])

cmd_proxy_lib = static_library('cairn_cmd_proxy',
  files('proxy_cmds.c', 'proxy_discovery.c', 'proxy_gateway.c', 'proxy_grpc.c', 'proxy_tls.c', 'proxy_main.c'),
  include_directories: inc, dependencies: [cmd_pure_dep, commit_dep, proxy_dep, server_dep])
cmd_proxy_dep = declare_dependency(link_with: cmd_proxy_lib, include_directories: inc,
  dependencies: [cmd_pure_dep, commit_dep, proxy_dep, server_dep])

man_tool = executable('cairn_man', files('man_main.c'), dependencies: [cmd_ctl_dep],
  build_by_default: false)
foreach tool : ['cairnctl', 'cairnutl']
  installed += custom_target(tool + '_man', output: tool + '.1', command: [man_tool, tool], capture: true,
    install: true, install_dir: get_option('mandir') / 'man1')
endforeach
