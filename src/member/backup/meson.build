backup_lib = static_library('cairn_backup',
  files('audit.c', 'audit_results.c', 'build.c', 'catalog.c', 'chain.c', 'check.c', 'cms.c', 'fetch.c',
    'fingerprints.c', 'heir.c', 'history.c', 'image.c', 'keep.c', 'log.c', 'look.c', 'marks.c', 'name.c', 'origin.c', 'pack.c',
    'plan.c', 'proof.c', 'replay.c', 'repo.c', 'reservation.c', 'rollcall.c', 'seal.c', 'ship.c',
    'ship_claim.c', 'ship_compare.c', 'ship_find.c', 'ship_image.c', 'ship_known.c', 'ship_marks.c',
    'status.c', 'status_wire.c', 'survey.c', 'sweep.c', 'timeline.c', 'turn.c'),
  include_directories: inc, dependencies: [objstore_dep, restore_dep, schema_dep, mvcc_dep, zstd_dep])
backup_dep = declare_dependency(link_with: backup_lib, include_directories: inc,
  dependencies: [objstore_dep, restore_dep, schema_dep, mvcc_dep, zstd_dep])
