# Builds the unit tests of each module (test/unit/<module>), the other test programs, and the fuzz targets.
if get_option('tests')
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
