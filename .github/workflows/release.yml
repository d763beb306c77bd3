# Builds the files of a release. A maintainer publishes them; see CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # Debian 12 with git, make and Go. The make target installs everything else.
      image: golang:1.26-bookworm
      # The static programs are built in a chroot.
      options: --privileged --init
    env:
      # The checkout belongs to the runner's user, and the container runs as root.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: make release TAG="$GITHUB_REF_NAME" ARCHES="amd64 arm64"
      - uses: actions/upload-artifact@v4
        with:
          name: cairn-${{ github.ref_name }}
          path: build/release/
          if-no-files-found: error
