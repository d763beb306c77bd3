foreach t : ['data_dir', 'timer_heap', 'io_priority']
  test('env_' + t, executable('env_' + t + '_test', files(t + '_test.c'), include_directories: inc,
    dependencies: [env_dep, cmocka_dep]), suite: 'unit')
endforeach
