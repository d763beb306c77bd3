# The load generator of `make bench`; bench.py runs it beside h2load.
executable('cairn_load', files('load.c', 'load_conn.c', 'load_hist.c', 'load_op.c'),
  include_directories: inc, dependencies: [base_dep, nghttp2_dep, ssl_dep, crypto_dep])
# Watches and leases: counts what comes and drops it.
executable('cairn_load_watch', files('load_watch.c', 'load_count.c', 'load_conn.c', 'load_hist.c'),
  include_directories: inc, dependencies: [base_dep, nghttp2_dep, ssl_dep, crypto_dep])
# Many keys into a stopped member's database; large_store.py looks what it costs to have them.
executable('cairn_fill_db', files('fill_db.c'), include_directories: inc,
  dependencies: [backend_dep, schema_dep, wire_dep, os_dep])
# Under a server whose disk is not to be measured: bench.py --slow-disk.
if not is_static
  shared_library('cairn_slow_disk', files('slow_disk.c'))
endif
