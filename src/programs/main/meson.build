man_tool = executable('cairn_man', files('man_main.c'), dependencies: [ctl_dep],
  build_by_default: false)
foreach tool : ['cairnctl', 'cairnutl']
  installed += custom_target(tool + '_man', output: tool + '.1', command: [man_tool, tool], capture: true,
    install: true, install_dir: get_option('mandir') / 'man1')
endforeach
