base_lib = static_library('cairn_base',
  files('strs.c', 'url.c', 'arena.c', 'assert.c', 'base64.c', 'buf.c', 'crc32c.c', 'err.c', 'failpoint.c', 'gotext_num.c', 'gotext_quote.c',
    'gotext_space.c', 'gotext_time.c', 'gotext_url.c', 'hash.c', 'heap.c', 'json.c', 'lane.c', 'log.c', 'log_limit.c', 'map.c', 'pace.c', 'pool.c', 'prng.c', 'rcbuf.c'),
  include_directories: inc, dependencies: [isal_dep, crypto_dep])
base_dep = declare_dependency(link_with: base_lib, include_directories: inc,
  dependencies: [isal_dep, crypto_dep, cc.find_library('m')])
