health_lib = static_library('cairn_health', files('conditions.c'), include_directories: inc, dependencies: [base_dep])
health_dep = declare_dependency(link_with: health_lib, dependencies: [base_dep])
