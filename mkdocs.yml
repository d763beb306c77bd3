# The documentation site: `make docs` builds it, and `make docs-serve` shows it.
# The site must work without a network, so it has no web fonts, no repo_url and no Mermaid diagrams.
site_name: Cairn
site_description: A replicated key-value store that is a drop-in replacement for etcd
site_dir: build/site
use_directory_urls: false
exclude_docs: requirements.txt

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false
  features: [content.code.copy, navigation.footer, navigation.top, search.highlight, toc.integrate]
  palette:
    # The theme stores the entry that it chose first. Without this one, it would ignore later changes of the system's mode.
    - media: "(prefers-color-scheme)"
      toggle: {icon: material/brightness-auto, name: Switch to light mode}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: blue grey
      toggle: {icon: material/brightness-7, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey
      toggle: {icon: material/brightness-4, name: Follow the system}
extra:
  generator: false
extra_css: [site.css]
extra_javascript: [site.js]
hooks: [tools/docs/docs_hooks.py]

plugins:
  - search:
      # Splits flags, metric names, paths and JSON log lines into words.
      separator: '[\s\-_,:;!=\[\]{}()"`/]+|\.(?!\d)|&[lg]t;'
      # The tags of tools/docs/docs_hooks.py. With the default of 1e6, one common word of a tag would outrank every title.
      fields: {tags: {boost: 1000}}

markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The same anchors as in the repository's Markdown view.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}

nav:
  - Home: index.md
  - Get started:
      - get-started/install.md
      - get-started/single-member.md
      - get-started/tls-cluster.md
      - get-started/coming-from-etcd.md
      - get-started/recovery-examples.md
      - get-started/comparison.md
  - Troubleshooting:
      - troubleshooting/index.md
      - troubleshooting/messages.md
      - troubleshooting/doctor.md
      - troubleshooting/alerts.md
      - troubleshooting/crashes.md
  - Recovery:
      - how-to/disaster-recovery.md
      - how-to/replace-member.md
      - how-to/second-site.md
      - how-to/two-servers.md
      - how-to/undelete.md
      - how-to/rescue.md
      - how-to/repair-corruption.md
      - how-to/clone-cluster.md
  - Backup:
      - how-to/continuous-backup.md
      - how-to/back-up-existing-etcd.md
      - how-to/backup-to-s3.md
      - how-to/encrypt-backups.md
      - how-to/verify-backups.md
  - Operations:
      - how-to/configure-cairnctl.md
      - how-to/add-member.md
      - how-to/remove-member.md
      - how-to/change-peer-address.md
      - how-to/maintenance.md
      - how-to/upgrade.md
      - how-to/quota.md
      - how-to/monitoring.md
      - how-to/find-expensive-clients.md
      - how-to/tracing.md
      - how-to/console.md
  - Security:
      - how-to/built-in-pki.md
      - how-to/own-certificates.md
      - how-to/certificates.md
      - how-to/authentication.md
      - how-to/audit-log.md
  - Deployment and migration:
      - how-to/evaluate-with-standby.md
      - how-to/migrate-from-etcd.md
      - how-to/migrate-through-standby.md
      - how-to/return-to-etcd.md
      - how-to/replace-etcd-image.md
      - how-to/kubeadm.md
      - how-to/containers.md
      - how-to/helm.md
      - how-to/hardware-and-tuning.md
      - how-to/capacity.md
      - how-to/proxy.md
      - how-to/etcd-commands.md
  - Reference:
      - reference/flags.md
      - reference/cairnctl.md
      - reference/cairnutl.md
      - reference/metrics.md
      - reference/exit-codes.md
      - reference/startup-decision.md
      - reference/http-endpoints.md
      - reference/backup-format.md
      - reference/backup-failures.md
      - reference/log.md
      - reference/differences.md
      - reference/conformance.md
      - reference/test-results.md
      - reference/support.md
      - glossary.md
  - Internals:
      - internals/architecture.md
      - internals/storage.md
      - internals/consensus.md
      - internals/backup.md
      - internals/integrity.md
      - internals/startup.md
      - internals/restore.md
      - internals/join.md
      - internals/standby.md
      - internals/fairness.md
      - internals/pki.md
      - internals/simulator.md
      - internals/chaos.md
      - internals/gray-failures.md
      - internals/benchmarks.md
      - internals/failpoints.md
      - style.md
  - etcd specification:
      - Overview: etcd/README.md
      - Client API: etcd/client-api.md
      - Command lines: etcd/cli.md
      - Peer protocol: etcd/peer-protocol.md
      - Storage formats: etcd/storage-formats.md
