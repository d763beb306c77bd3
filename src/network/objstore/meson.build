objstore_lib = static_library('cairn_objstore',
  files('file.c', 'file_list.c', 'file_task.c', 'objstore.c', 'proxy.c', 's3.c', 's3_xml.c', 's3_config.c', 's3_credential_provider.c', 's3_credential_chain.c',
    's3_endpoint.c', 's3_error.c', 's3_request.c', 's3_credentials.c', 'sigv4.c'),
  include_directories: inc, dependencies: [base_dep, env_dep, net_dep, crypto_dep])
objstore_dep = declare_dependency(link_with: objstore_lib, dependencies: [base_dep, env_dep, net_dep, crypto_dep])
