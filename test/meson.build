# Builds the unit tests of each module (test/unit/<module>), the other test programs, and the fuzz targets.
if get_option('tests')
  foreach floor, folders : floors + {'': ['sim']}
    foreach folder : folders
      if fs.exists('unit' / folder / 'meson.build')
        subdir('unit' / folder)
      endif
    endforeach
  endforeach
  if fs.exists('crash/meson.build')
    subdir('crash')
  endif
  subdir('history')
  subdir('interop')
  subdir('bench')
endif
if fs.exists('fuzz/meson.build')
  subdir('fuzz')
endif
