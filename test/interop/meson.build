# A member without a key-value store, for peer_test.py.
executable('peer_member', 'peer_member.c', '../lib/peer_node.c', '../lib/raft_store.c',
  include_directories: inc, dependencies: [peer_dep, os_dep])
# A command interpreter for the object store client, for s3_test.py.
executable('objstore_shell', 'objstore_shell.c', include_directories: inc, dependencies: [objstore_dep, os_dep])
