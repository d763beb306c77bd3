# Builds the unit tests of each module (test/unit/<module>), the other test programs, and the fuzz targets.
if get_option('tests')
  # Fixtures that many test programs share. They are linked whole, so that a fake overrides the real library.
  foreach name, sources : {'memfs': 'lib/memfs.c', 'certs': 'lib/certs.c', 'fakedb': 'lib/fakedb.c',
      'cluster_fixture': 'lib/cluster_fixture.c', 'member_fixture': 'lib/member_fixture.c',
      'fake_env': 'unit/net/fake_env.c', 'grpc_bed': 'unit/grpc/bed.c',
      'service_fixture': ['unit/service/fixture.c', 'unit/service/fake_core.c']}
    set_variable(name + '_lib', static_library(name, sources, include_directories: [inc, include_directories('lib')],
      dependencies: [cmocka_dep, service_dep.partial_dependency(sources: true, compile_args: true, includes: true)]))
  endforeach
  foreach layer, modules : layers + {'': ['backup', 'sim']}
    foreach module : modules
      if fs.exists('unit' / module / 'meson.build')
        subdir('unit' / module)
      endif
    endforeach
  endforeach
  if fs.exists('crash/meson.build')
    subdir('crash')
  endif
  subdir('history')
  subdir('interop')
  subdir('bench')
  if not is_static # preloaded into a server by Test.cold_reads
    shared_library('cairn_cold_reads', files('lib/cold_reads.c'))
  endif
endif
if fs.exists('fuzz/meson.build')
  subdir('fuzz')
endif
executable('use_after_free', 'asan/use_after_free.c', dependencies: base_dep, build_by_default: false)
