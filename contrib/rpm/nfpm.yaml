# The RPM package of the static programs. tools/release/rpm.sh runs nFPM in a directory that has these files.
name: cairn
arch: ${ARCH}
version: ${VERSION}
description: A replicated key-value store, and a drop-in replacement for etcd
maintainer: The Cairn developers
license: Apache-2.0
depends: [/bin/sh, systemd]
umask: 0o022
rpm:
  buildhost: localhost
scripts:
  postinstall: rpm/postinstall.sh
  preremove: rpm/preremove.sh
# /var/lib/cairn is not listed, so that no transaction touches it. The unit creates it.
contents:
  - {src: tree/cairn*, dst: /usr/bin/}
  - {src: tree/man/cairn*, dst: /usr/share/man/man1/}
  - {src: tree/completion/bash/cairn*, dst: /usr/share/bash-completion/completions/}
  - {src: tree/systemd/cairn.service, dst: /usr/lib/systemd/system/cairn.service}
  - {src: tree/systemd/cairn.conf, dst: /usr/lib/sysusers.d/cairn.conf}
  - {src: tree/systemd/cairn.default, dst: /etc/default/cairn, type: config|noreplace}
  - {src: tree/licenses, dst: /usr/share/licenses/cairn, type: tree}
  - {src: tree/LICENSE, dst: /usr/share/licenses/cairn/LICENSE}
  - {src: tree/sbom.cdx.json, dst: /usr/share/licenses/cairn/sbom.cdx.json}
