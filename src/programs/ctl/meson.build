# The parts without I/O, which unit tests and fuzz targets link.
ctl_pure_deps = [cli_dep, health_dep, kube_dep, metrics_dep]
ctl_pure_lib = static_library('cairn_ctl_pure',
  files('doctor.c', 'doctor_checks.c', 'doctor_migration.c',
    'kv_req.c', 'top.c', 'error_hints.c', 'txn.c', 'undo.c', 'undo_kube.c', 'watch_req.c'),
  include_directories: inc, dependencies: ctl_pure_deps)
ctl_pure_dep = declare_dependency(link_with: ctl_pure_lib, include_directories: inc,
  dependencies: ctl_pure_deps)

console_files = []
foreach name : ['style.css', 'icon.svg', 'api.js', 'dom.js', 'charts.js', 'costs.js', 'metrics.js',
    'overview.js', 'value.js', 'keys.js', 'watch.js', 'main.js']
  console_files += meson.project_source_root() / 'console' / name
endforeach
# The findings link to this page.
console_files += meson.project_source_root() / 'docs/troubleshooting/doctor.md'

# Embeds the console's files as C arrays.
console_def = custom_target('web_console', output: 'console.def', capture: true,
  command: [find_program(meson.project_source_root() / 'tools/embed.py'), '@INPUT@'],
  input: [meson.project_source_root() / 'console/index.html'] + console_files)

ctl_deps = [ctl_pure_dep, utl_dep, client_dep, certificates_dep, metrics_dep, startup_dep]
ctl_lib = static_library('cairn_ctl',
  files('auth.c', 'backup.c', 'backup_cmd.c', 'backup_diff.c', 'backup_poll.c', 'backup_prepare.c', 'backup_read.c', 'backup_serve.c',
    'settings.c', 'tmpdir.c', 'bootstrap.c', 'bundle.c', 'call.c', 'check.c',
    'check_stats.c', 'cmds.c', 'console.c', 'console_assets.c', 'ctl.c', 'decode.c', 'discovery.c', 'doctor_cmd.c', 'doctor_etcd.c', 'endpoint.c', 'kv.c', 'lease.c',
    'lock.c', 'doctor_collect.c', 'doctor_member_lists.c', 'maintenance.c', 'member.c', 'member_query.c', 'mirror.c', 'recovery_point.c', 'range_pager.c', 'endpoint_select.c',
    'peer_port.c', 'member_check.c', 'member_replace.c', 'runtime.c', 'snapshot.c', 'standby.c', 'top_cmd.c', 'error_report.c', 'undo_cmd.c', 'upgrade.c',
    'config_apply.c', 'config_file.c', 'install.c', 'install_plan.c', 'pki_cmd.c', 'pki_export.c', 'pki_rotate.c', 'restore.c', 'service.c', 'version.c', 'watch.c'),
  console_def, include_directories: inc, dependencies: ctl_deps)
ctl_dep = declare_dependency(link_with: ctl_lib, include_directories: inc,
  dependencies: ctl_deps)
