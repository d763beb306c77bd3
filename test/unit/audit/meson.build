test('audit_fields', executable('audit_fields_test', 'fields_test.c',
  include_directories: inc, dependencies: [audit_dep, cmocka_dep]), suite: 'unit')
