tls_lib = static_library('cairn_tls',
  files('chain.c', 'cipher.c', 'client_expiry.c', 'conn.c', 'context.c', 'der.c', 'files.c', 'pki.c', 'selfcert.c',
    'ssl_ctx.c', 'system_roots.c', 'errors.c', 'validity.c', 'verify.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, crypto_dep, ssl_dep])
tls_dep = declare_dependency(link_with: tls_lib, include_directories: inc,
  dependencies: [base_dep, env_dep, crypto_dep, ssl_dep])
