autopilot_deps = [driver_dep, peer_dep, net_dep, proto_dep]
autopilot_lib = static_library('cairn_autopilot',
  files('admit.c', 'autopilot.c', 'decide.c', 'promote.c', 'protocol.c'),
  include_directories: inc, dependencies: autopilot_deps)
autopilot_dep = declare_dependency(link_with: autopilot_lib, include_directories: inc,
  dependencies: autopilot_deps)
