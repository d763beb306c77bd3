certificates_deps = [config_dep]
certificates_lib = static_library('cairn_certificates',
  files('expiry_metrics.c', 'renewal.c', 'server_tls.c'),
  include_directories: inc, dependencies: certificates_deps)
certificates_dep = declare_dependency(link_with: certificates_lib, include_directories: inc,
  dependencies: certificates_deps)
