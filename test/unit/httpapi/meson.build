foreach name : ['desc', 'history', 'json_in', 'json_out', 'json_scan', 'json_text']
  test('httpapi_' + name, executable('httpapi_' + name + '_test', name + '_test.c',
      include_directories: inc, dependencies: [httpapi_json_dep, proto_dep, cmocka_dep]),
    suite: 'unit')
endforeach
