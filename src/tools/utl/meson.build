utl_deps = [cli_dep, commit_dep, os_dep, backup_reader_dep, backup_datadir_dep, node_dep, rescue_dep]
utl_lib = static_library('cairn_utl',
  files('cmds.c', 'db.c', 'defrag.c', 'migrate.c', 'plain_log.c', 'recover.c', 'restore.c', 'restore_command.c',
    'settings.c', 'source.c', 'tmpdir.c'),
  include_directories: inc, dependencies: utl_deps)
utl_dep = declare_dependency(link_with: utl_lib, include_directories: inc,
  dependencies: utl_deps)
