metrics_lib = static_library('cairn_metrics', files('grpc.c', 'metrics.c', 'parse.c', 'text.c'),
  include_directories: inc, dependencies: [base_dep])
metrics_dep = declare_dependency(link_with: metrics_lib, include_directories: inc,
  dependencies: [base_dep])
