# backend and bolt are named by who links a program: the unit tests put a fake in their place.
mvcc_lib = static_library('cairn_mvcc',
  files('answer.c', 'compact.c', 'file.c', 'garbage.c', 'hash.c', 'index_file.c', 'keyindex.c', 'keyleaf.c', 'keyrec.c',
    'keytree.c', 'keyview.c', 'packed.c', 'past.c', 'plan.c', 'plan_send.c', 'plan_sort.c', 'rebuild.c', 'revset.c', 'store.c',
    'txn.c', 'txn_check.c', 'txn_read.c', 'values.c', 'warm.c', 'watch.c', 'watch_block.c', 'watch_event.c', 'watch_history.c',
    'watch_index.c', 'watch_send.c', 'weight.c', 'write.c'),
  include_directories: inc, dependencies: [base_dep, wire_dep, lease_dep])
mvcc_dep = declare_dependency(link_with: mvcc_lib, include_directories: inc,
  dependencies: [base_dep, wire_dep, lease_dep])
