audit_deps = [autopilot_dep, service_dep, driver_dep, metrics_dep, os_dep]
audit_lib = static_library('cairn_audit',
  files('audit.c', 'fields.c'),
  include_directories: inc, dependencies: audit_deps)
audit_dep = declare_dependency(link_with: audit_lib, include_directories: inc,
  dependencies: audit_deps)
