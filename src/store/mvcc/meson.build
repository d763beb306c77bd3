# Programs link backend and bolt themselves, so that the unit tests can substitute a fake.
mvcc_lib = static_library('cairn_mvcc',
  files('write_cost.c', 'txn_response.c', 'compact.c', 'copy_revision.c', 'db_read.c', 'removal_queue.c', 'hash.c', 'index_file.c', 'keyindex.c', 'keyleaf.c', 'keyhistory.c',
    'keytree.c', 'keyview.c', 'packed.c', 'offline_reader.c', 'range_plan.c', 'range_serialize.c', 'range_sort.c', 'rebuild.c', 'revset.c', 'store.c',
    'txn.c', 'txn_check.c', 'txn_compare.c', 'step.c', 'prefetch.c', 'watch.c', 'watch_block.c', 'watch_event.c', 'watch_history.c',
    'watch_index.c', 'watch_send.c', 'prefix_stats.c', 'write.c'),
  include_directories: inc, dependencies: [base_dep, wire_dep, lease_dep])
mvcc_dep = declare_dependency(link_with: mvcc_lib, include_directories: inc,
  dependencies: [base_dep, wire_dep, lease_dep])
