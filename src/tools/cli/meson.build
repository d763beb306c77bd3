cli_deps = [base_dep, wire_dep, proto_dep, schema_dep]
cli_lib = static_library('cairn_cli',
  files('cli.c', 'complete.c', 'env.c', 'failure.c', 'flag.c', 'help.c', 'compat_mode.c', 'print.c',
    'print_auth.c', 'print_cluster.c', 'print_json.c', 'print_kv.c', 'print_table.c', 'print_text.c',
    'tool_rules.c'),
  include_directories: inc, dependencies: cli_deps)
cli_dep = declare_dependency(link_with: cli_lib, include_directories: inc,
  dependencies: cli_deps)

# A separate library, because it changes with every commit.
commit_c = vcs_tag(command: [files('../../../tools/generate/git_commit_id.sh'), get_option('commit')], input: 'commit.c.in',
  output: 'commit.c', replace_string: '@COMMIT@', fallback: '')
commit_lib = static_library('cairn_commit', commit_c, include_directories: inc, dependencies: [base_dep])
commit_dep = declare_dependency(link_with: commit_lib, dependencies: [base_dep])
