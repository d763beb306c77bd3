name: Bug report
description: Cairn crashes, loses data, or behaves differently from etcd or from its documentation.
labels: [bug]
body:
  - type: markdown
    attributes:
      value: |
        Report vulnerabilities privately, as SECURITY.md describes. Remove keys, values and credentials from
        everything that you paste. If data may be corrupt, keep a copy of the data directory.
  - type: textarea
    id: problem
    attributes:
      label: What happened, and what did you expect?
      description: If etcd behaves differently, name its version and show its output too.
    validations:
      required: true
  - type: textarea
    id: steps
    attributes:
      label: Steps to reproduce
    validations:
      required: true
  - type: textarea
    id: environment
    attributes:
      label: Version and environment
      description: The output of `cairn --version`, the operating system, the number of members, their flags, and the client.
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Diagnostics
      description: The output of `cairnctl doctor`, and the members' logs from the time of the problem.
      render: text
