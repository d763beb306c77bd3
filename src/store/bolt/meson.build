bolt_lib = static_library('cairn_bolt',
  files('bitmap.c', 'bucket.c', 'cache.c', 'check.c', 'commit.c', 'copy.c', 'cursor.c', 'corrupt_pages.c', 'database.c',
    'freelist_rebuild.c', 'free_extents.c', 'freelist.c', 'leaf_repair.c', 'meta.c', 'relocate.c', 'node.c', 'page.c', 'pager.c', 'readers.c', 'rebalance.c',
    'rolling_checksum.c', 'salvage.c', 'scrub.c', 'spill.c', 'bucket_iter.c', 'tree.c', 'tx.c', 'walk.c', 'multi_get.c'),
  include_directories: inc, dependencies: [env_dep, threads_dep])
bolt_dep = declare_dependency(link_with: bolt_lib, dependencies: [env_dep, threads_dep])
