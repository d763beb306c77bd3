auth_lib = static_library('cairn_auth',
  files('users_roles.c', 'permission_check.c', 'copy.c', 'jwt.c', 'jwt_claims.c', 'jwt_key.c', 'jwt_signature.c', 'password.c',
    'ranges.c', 'record.c', 'store.c', 'token.c', 'token_spec.c', 'token_table.c'),
  include_directories: inc,
  dependencies: [base_dep, env_dep, wire_dep, schema_dep, crypto_dep, crypt_dep])
auth_dep = declare_dependency(link_with: auth_lib, include_directories: inc,
  dependencies: [base_dep, env_dep, wire_dep, schema_dep, crypto_dep, crypt_dep])
