tracing_deps = [service_dep, driver_dep, net_dep, os_dep]
tracing_lib = static_library('cairn_tracing',
  files('context.c', 'operation.c', 'otlp.c', 'span_exporter.c', 'span_queue.c', 'tracer.c'),
  include_directories: inc, dependencies: tracing_deps)
tracing_dep = declare_dependency(link_with: tracing_lib, include_directories: inc,
  dependencies: tracing_deps)
