# Builds the programs, each with a symbolic link under etcd's name. Meson puts them in build/src/cmd, so build/bin links there.
# An older build directory has a real bin/. Ninja must forget those files, or it would clean them through the link.
run_command('sh', '-c', 'cd "$0" && if [ ! -L bin ]; then rm -rf bin .ninja_log && ln -s src/cmd bin; fi', meson.project_build_root(),
  check: true)

cmd_dep = declare_dependency(include_directories: include_directories('..'))
subdir('proxy')

cairn_exe = executable('cairn', 'server_main.c', 'command_line_hints.c',
  'backup_verify_main.c',
  c_args: get_option('failpoints') ? ['-DCAIRN_FAILPOINTS'] : [],
  dependencies: [proxy_cmd_dep, process_dep], link_args: server_link_args, install: true)
cairnctl_exe = executable('cairnctl', 'ctl_main.c', 'ctl_commands.c', dependencies: [cmd_dep, ctl_all_dep], install: true)
cairnutl_exe = executable('cairnutl', 'utl_main.c', dependencies: utl_dep, install: true)

installed += [cairn_exe, cairnctl_exe, cairnutl_exe]

etcd_links = {}
foreach pair : [['cairn', 'etcd'], ['cairnctl', 'etcdctl'], ['cairnutl', 'etcdutl']]
  etcd_links += {pair[1]: custom_target(pair[1], output: pair[1], command: ['ln', '-sf', pair[0], '@OUTPUT@'],
    build_by_default: true)}
endforeach

# Turn etcd_names off to install Cairn alongside etcd.
is_etcd_too = get_option('etcd_names')
if is_etcd_too
  foreach pair : [['cairn', 'etcd'], ['cairnctl', 'etcdctl'], ['cairnutl', 'etcdutl']]
    install_symlink(pair[1], install_dir: get_option('bindir'), pointing_to: pair[0])
    install_symlink(pair[1] + '.1', install_dir: get_option('mandir') / 'man1',
      pointing_to: pair[0] + '.1')
  endforeach
endif

server_man = executable('cairn_server_man', 'server_man.c', dependencies: [proxy_cmd_dep, process_dep],
  build_by_default: false)
installed += custom_target('cairn_man_page', output: 'cairn.1', command: [server_man], capture: true, install: true,
  install_dir: get_option('mandir') / 'man1')

man_tool = executable('cairn_man', 'man_main.c', 'ctl_commands.c', dependencies: [cmd_dep, ctl_all_dep],
  build_by_default: false)
foreach tool : ['cairnctl', 'cairnutl']
  installed += custom_target(tool + '_man', output: tool + '.1', command: [man_tool, tool], capture: true,
    install: true, install_dir: get_option('mandir') / 'man1')
endforeach

subdir('completion')

# The systemd unit contains the installed path of the server. When Cairn replaces etcd (etcd_names), the unit also has
# the alias etcd.service and reads /etc/default/etcd.
configure_file(input: '../../contrib/systemd/cairn.service.in', output: 'cairn.service',
  configuration: {'bindir': get_option('prefix') / get_option('bindir'),
    'etcd_settings': is_etcd_too ? 'EnvironmentFile=-/etc/default/etcd\n' : '',
    'etcd_alias': is_etcd_too ? 'Alias=etcd.service\n' : ''}, install: true,
  install_dir: get_option('prefix') / 'lib/systemd/system')
install_data('../../contrib/systemd/cairn.conf',
  install_dir: get_option('prefix') / 'lib/sysusers.d')
