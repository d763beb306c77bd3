# Client for the failover and linearizability tests. It records every request and response.
executable('history', 'history.c', 'history_op.c', include_directories: inc,
  dependencies: [client_dep, os_dep, tls_dep])
