# The load generator of `make bench`. bench.py uses it and h2load.
executable('cairn_load', files('load.c', 'load_conn.c', 'load_count.c', 'load_hist.c', 'load_op.c'),
  include_directories: inc, dependencies: [base_dep, nghttp2_dep, ssl_dep, crypto_dep])
# The load generator for watches and leases.
executable('cairn_load_watch', files('load_watch.c', 'load_count.c', 'load_conn.c', 'load_hist.c'),
  include_directories: inc, dependencies: [base_dep, nghttp2_dep, ssl_dep, crypto_dep])
# Bulk-loads keys into the database of a stopped member, for `make size`.
executable('cairn_fill_db', files('fill_db.c'), include_directories: inc,
  dependencies: [backend_dep, schema_dep, wire_dep, os_dep])
# A simulated disk, preloaded into the server by bench.py --slow-disk.
if not is_static
  shared_library('cairn_slow_disk', files('slow_disk.c'))
endif
