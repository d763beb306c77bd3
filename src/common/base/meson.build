base_lib = static_library('cairn_base',
  files('strv.c', 'url.c', 'arena.c', 'assert.c', 'base64.c', 'buf.c', 'crc32c.c', 'err.c', 'error_text.c', 'failpoint.c', 'gocompat_num.c', 'gocompat_quote.c',
    'gocompat_sort.c', 'gocompat_space.c', 'gocompat_time.c', 'gocompat_url.c', 'hash.c', 'heap.c', 'json.c', 'kube_key.c', 'thread_role.c', 'log.c', 'log_limit.c', 'map.c', 'rate_limiter.c', 'pool.c', 'prng.c', 'progress.c', 'rcbuf.c',
    'wire_scan.c', 'wrap.c'),
  include_directories: inc, dependencies: [isal_dep, crypto_dep])
base_dep = declare_dependency(link_with: base_lib, include_directories: inc,
  dependencies: [isal_dep, crypto_dep, cc.find_library('m')])
