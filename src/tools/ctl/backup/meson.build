ctl_backup_deps = [ctl_dep, node_dep, backup_reader_dep]
ctl_backup_lib = static_library('cairn_ctl_backup',
  files('backup.c', 'backup_cmd.c', 'backup_diff.c', 'backup_poll.c', 'backup_prepare.c', 'backup_read.c',
    'backup_serve.c', 'commands.c', 'recovery_point.c', 'source_flag.c', 'undo.c', 'undo_cmd.c', 'undo_hazard.c',
    'undo_kube.c', 'undo_object.c'),
  include_directories: inc, dependencies: ctl_backup_deps)
ctl_backup_dep = declare_dependency(link_with: ctl_backup_lib, include_directories: inc, dependencies: ctl_backup_deps)
