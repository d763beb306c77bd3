# libFuzzer targets (clang, -Dfuzz=true), one program per file. Run one with `make fuzz T=name SECS=n`.
if get_option('fuzz')
  fuzz_programs = []
  fuzz_targets = {
    'audit_fields': [audit_dep], 'auth_copy': [auth_dep], 'auth_record': [auth_dep], 'auth_token': [auth_dep],
    'backup_cms': [backup_repository_dep, crypto_dep], 'backup_name': [backup_repository_dep], 'backup_object': [backup_repository_dep],
    'backup_origin': [backup_repository_dep], 'backup_seal': [backup_repository_dep], 'backup_status': [backup_uploader_dep],
    'bolt_open': [bolt_dep, sim_dep], 'bolt_page': [bolt_dep],
    'ctl_config': [ctl_all_dep], 'ctl_doctor_etcd': [ctl_all_dep], 'ctl_txn': [ctl_all_dep], 'ctl_watch': [ctl_all_dep],
    'gateway_json': [httpapi_json_dep],
    'gocompat': [base_dep], 'kube': [kube_dep], 'grpc_frame': [grpc_dep], 'hpack': [http_dep], 'http1': [http_dep],
    'hpack_diff': [http_dep, nghttp2_dep], 'http2_diff': [http_dep, nghttp2_dep],
    'http2_client': [http_dep], 'http2_server': [grpc_dep], 'member_json': [membership_dep, schema_dep, backend_dep],
    'join': [autopilot_dep],
    'metrics_parse': [metrics_dep], 'peer_body': [membership_dep, schema_dep, backend_dep, wire_dep], 'peer_message': [peer_dep],
    'peer_message_stream': [peer_dep], 'peer_msgapp_stream': [peer_dep],
    'peer_port': [peer_dep, sim_dep], 'peer_probe': [peer_dep],
    'proxy_namespace': [proxy_dep],
    'quota_file': [driver_dep], 'raft_confchange': [raft_dep], 'machine_status': [startup_dep], 's3_xml': [objstore_dep], 's3_credentials': [objstore_dep], 'snap_load': [snap_dep],
    'rescue': [rescue_dep, sim_dep],
    'source': [backup_datadir_dep, mvcc_dep, sim_dep], 'srv_response': [os_dep], 'standby': [mvcc_dep],
    'tls_cert': [tls_dep, ssl_dep, crypto_dep], 'tls_feed': [tls_dep, ssl_dep, crypto_dep],
    'traceparent': [tracing_dep], 'tracing_decode': [tracing_dep],
    'usage_key': [usage_dep], 'membership_replay': [membership_dep, schema_dep, backend_dep],
    'v2json': [membership_dep, schema_dep, backend_dep], 'wal_open': [wal_dep],
    'watch_req': [wire_dep, proto_dep], 'websocket': [httpapi_json_dep],
    'wire_raft_request': [wire_dep], 'wire_pb': [wire_dep, proto_dep], 'wire_txn': [wire_dep, proto_dep],
    'yaml_config': [process_dep],
  }
  # Additional sources from test/lib.
  fuzz_extra = {
    'auth_copy': files('../lib/fakedb.c'),
    'backup_cms': files('../lib/certs.c', '../lib/memfs.c'),
    'standby': files('../lib/fake_backend.c', '../../src/member/standby/assemble.c'),
    'tls_feed': files('../lib/certs.c', '../lib/memfs.c'),
  }
  foreach name, deps : fuzz_targets
    if fs.exists(name + '_fuzz.c')
      fuzz_programs += executable(name + '_fuzz', [name + '_fuzz.c'] + fuzz_extra.get(name, []),
        include_directories: [inc, include_directories('..', '../lib')], dependencies: deps,
        c_args: ['-fsanitize=fuzzer'], link_args: ['-fsanitize=fuzzer'])
    endif
  endforeach
  # Cost fuzzing (cost.h). The linker routes these functions through the counters in cost_meter.c.
  cost_link_args = ['-fsanitize=fuzzer']
  foreach name : ['cmp1', 'cmp2', 'cmp4', 'cmp8', 'const_cmp1', 'const_cmp2', 'const_cmp4', 'const_cmp8']
    cost_link_args += '-Wl,--wrap=__sanitizer_cov_trace_' + name
  endforeach
  foreach name : ['__asan_memcpy', '__asan_memmove', 'memchr', 'inflate', 'hpack_decode', 'net_http_respond']
    cost_link_args += '-Wl,--wrap=' + name
  endforeach
  foreach name : ['cost_grpc', 'cost_http1', 'cost_http2', 'cost_proxy']
    fuzz_programs += executable(name + '_fuzz', [name + '_fuzz.c', 'cost.c', 'cost_input.c', 'cost_meter.c'],
      include_directories: inc, dependencies: [node_dep, proxy_dep, sim_dep, zlib_dep],
      c_args: ['-fsanitize=fuzzer'], link_args: cost_link_args)
  endforeach
  # The fake backend precedes the real backend's library on the link line, so the linker uses its functions.
  foreach name : ['mvcc_index', 'mvcc_restore']
    fuzz_programs += executable(name + '_fuzz', [name + '_fuzz.c', '../lib/fake_backend.c'],
      include_directories: [inc, include_directories('..')], dependencies: mvcc_dep,
      c_args: ['-fsanitize=fuzzer'], link_args: ['-fsanitize=fuzzer'])
  endforeach
  alias_target('fuzz-programs', fuzz_programs)
endif
