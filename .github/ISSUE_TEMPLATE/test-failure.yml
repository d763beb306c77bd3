name: Test failure
description: A test, simulator seed or fuzz target fails, always or sometimes.
labels: [bug]
body:
  - type: input
    id: commit
    attributes:
      label: Commit
      description: The output of `git rev-parse HEAD`. A simulator seed gives the same run only on the same commit.
    validations:
      required: true
  - type: input
    id: command
    attributes:
      label: Command that reproduces the failure
      placeholder: make sim SEED=40
    validations:
      required: true
  - type: textarea
    id: output
    attributes:
      label: Output
      render: text
    validations:
      required: true
  - type: textarea
    id: environment
    attributes:
      label: Environment
      description: The operating system, the compiler, and how often the test fails. Attach its log from `build/test-results/`.
