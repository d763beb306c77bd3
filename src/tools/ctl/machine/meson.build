ctl_machine_deps = [ctl_backup_dep, restore_dep]
ctl_machine_lib = static_library('cairn_ctl_machine',
  files('bootstrap.c', 'commands.c', 'install.c', 'install_plan.c', 'pki_cmd.c', 'pki_export.c', 'pki_rotate.c',
    'restore.c', 'restore_plan.c', 'restore_script.c'),
  include_directories: inc, dependencies: ctl_machine_deps)
ctl_machine_dep = declare_dependency(link_with: ctl_machine_lib, include_directories: inc, dependencies: ctl_machine_deps)
