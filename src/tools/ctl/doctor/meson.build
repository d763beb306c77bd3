console_files = []
foreach name : ['style.css', 'icon.svg', 'api.js', 'dom.js', 'charts.js', 'costs.js', 'metrics.js',
    'overview.js', 'value.js', 'keys.js', 'watch.js', 'main.js']
  console_files += meson.project_source_root() / 'console' / name
endforeach
# The findings link to this page.
console_files += meson.project_source_root() / 'docs/troubleshooting/doctor.md'

# Embeds the console's files as C arrays.
console_def = custom_target('web_console', output: 'console.def', capture: true,
  command: [find_program(meson.project_source_root() / 'tools/generate/embed.py'), '@INPUT@'],
  input: [meson.project_source_root() / 'console/index.html'] + console_files)

ctl_doctor_deps = [ctl_backup_dep]
ctl_doctor_lib = static_library('cairn_ctl_doctor',
  files('bundle.c', 'commands.c', 'console.c', 'console_assets.c', 'doctor.c', 'doctor_checks.c', 'doctor_cmd.c',
    'doctor_advice.c', 'doctor_collect.c', 'doctor_data.c', 'doctor_etcd.c', 'doctor_member_lists.c', 'doctor_migration.c'),
  console_def, include_directories: inc, dependencies: ctl_doctor_deps)
ctl_doctor_dep = declare_dependency(link_with: ctl_doctor_lib, include_directories: inc, dependencies: ctl_doctor_deps)
