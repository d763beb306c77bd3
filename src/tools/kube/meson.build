kube_deps = [base_dep, yaml_dep]
kube_lib = static_library('cairn_kube', files('decode.c', 'diff.c', 'print.c', 'state.c'),
  include_directories: inc, dependencies: kube_deps)
kube_dep = declare_dependency(link_with: kube_lib, include_directories: inc, dependencies: kube_deps)
