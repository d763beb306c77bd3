# Prometheus alerts for Cairn and etcd clusters. See README.md for the setup.
#
# The labels `job` and, if present, `cluster` identify a cluster. Alerts named etcd* keep the names of etcd's alerts.
# The annotation `runbook` is a path in Cairn's source repository.
groups:
  - name: members
    rules:
      - alert: etcdMembersDown
        expr: >-
          sum by (cluster, job) (up{job=~".*(etcd|cairn).*"} == bool 0) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} member(s) are down"
          description: "The cluster tolerates fewer failures. Start or replace the members before another one fails."
          runbook: docs/troubleshooting/alerts.md#etcdmembersdown
      - alert: etcdInsufficientMembers
        expr: >-
          sum by (cluster, job) (up{job=~".*(etcd|cairn).*"})
            < floor(count by (cluster, job) (up{job=~".*(etcd|cairn).*"}) / 2) + 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: quorum lost, only {{ $value }} member(s) are up"
          description: "Writes and linearizable reads fail. Start the other members. Save a snapshot from a running member before you stop it."
          runbook: docs/troubleshooting/alerts.md#etcdinsufficientmembers
      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*(etcd|cairn).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has no leader"
          description: "Its writes and linearizable reads fail. Its log names the members that it cannot reach."
          runbook: docs/troubleshooting/alerts.md#etcdnoleader
      - alert: etcdHighNumberOfLeaderChanges
        expr: >-
          max by (cluster, job) (increase(etcd_server_leader_changes_seen_total{job=~".*(etcd|cairn).*"}[15m])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the leader changed {{ $value | humanize }} times in 15 minutes"
          description: "Each election pauses writes. Check disk latency, packet loss and CPU on all members."
          runbook: docs/troubleshooting/alerts.md#etcdhighnumberofleaderchanges
      - alert: etcdHighNumberOfFailedProposals
        expr: increase(etcd_server_proposals_failed_total{job=~".*(etcd|cairn).*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} proposals failed on {{ $labels.instance }} in 15 minutes"
          description: "Writes found no leader or did not reach a quorum in time. Run `cairnctl doctor`."
          runbook: docs/troubleshooting/alerts.md#etcdhighnumberoffailedproposals
      - alert: etcdMemberCommunicationSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, To, le)
            (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 round-trip time from {{ $labels.instance }} to {{ $labels.To }} is {{ $value | humanizeDuration }}"
          description: "Peer latency slows down writes. Check the network. For distant members, raise --heartbeat-interval and --election-timeout."
          runbook: docs/troubleshooting/alerts.md#etcdmembercommunicationslow
      - alert: cairnAlarmRaised
        expr: sum by (cluster, job, alarm_type) (etcd_debugging_server_alarms{job=~".*(etcd|cairn).*"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the {{ $labels.alarm_type }} alarm is raised, so the cluster rejects writes"
          description: "NOSPACE: delete unneeded keys and compact, or raise `--quota-backend-bytes` and restart the members one at a time. CORRUPT: replace the member that `cairnctl alarm list` names, then disarm the alarm."
          runbook: docs/troubleshooting/alerts.md#cairnalarmraised
      - alert: cairnFewDescriptorsLeft
        expr: >-
          process_open_fds{job=~".*(etcd|cairn).*"} / process_max_fds{job=~".*(etcd|cairn).*"} > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptor limit"
          description: "At the limit, idle clients are disconnected. Raise LimitNOFILE, or find the client that opens too many connections."
          runbook: docs/troubleshooting/alerts.md#cairnfewdescriptorsleft

  # One alert for each row of Cairn's table of conditions. The labels carry the texts, so a new row needs no new rule.
  # The excluded conditions have a rule of their own in this file.
  - name: conditions
    rules:
      - alert: cairnCondition
        expr: >-
          cairn_condition{severity=~"warning|critical",
            condition!~"no_leader|backup_problem|network_slow|frequent_leader_changes|file_descriptors_high|certificate_(expir.*|renewal_urgent)"} == 1
        for: 1m
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }}: {{ $labels.summary }}"
          description: "{{ $labels.action }} See docs/troubleshooting/doctor.md#{{ $labels.condition }}"
          runbook: docs/troubleshooting/alerts.md#cairncondition

  # Issuers usually renew a certificate when a third of its lifetime is left, so the limits are smaller fractions of it.
  # The rules use the time of the scrape, not time(), because a short-lived certificate can expire between two scrapes.
  - name: certificates
    rules:
      - alert: cairnCertificateExpiring
        expr: >-
          cairn_certificate_expiry_timestamp_seconds{kind!="crl"} - timestamp(cairn_certificate_expiry_timestamp_seconds)
            < clamp_max((cairn_certificate_expiry_timestamp_seconds - cairn_certificate_not_before_timestamp_seconds) / 5,
              21 * 86400)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $labels.certificate }} {{ $labels.kind }} certificate {{ $labels.position }} of {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          description: "Connections that depend on it fail after it expires. Renew it, or find out why its automatic renewal has stopped."
          runbook: docs/troubleshooting/alerts.md#cairncertificateexpiring
      - alert: cairnCertificateExpiring
        expr: >-
          cairn_certificate_expiry_timestamp_seconds{kind!="crl"} - timestamp(cairn_certificate_expiry_timestamp_seconds)
            < clamp_max((cairn_certificate_expiry_timestamp_seconds - cairn_certificate_not_before_timestamp_seconds) / 15,
              7 * 86400)
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: >-
            {{ $labels.job }}: {{ $labels.certificate }} {{ $labels.kind }} certificate {{ $labels.position }} of {{ $labels.instance }}
            {{ if gt $value 0.0 }}expires in {{ $value | humanizeDuration }}{{ else }}has expired{{ end }}
          description: "Connections that depend on it fail after it expires. Renew it, or find out why its automatic renewal has stopped."
          runbook: docs/troubleshooting/alerts.md#cairncertificateexpiring
      - alert: cairnRevocationListOutdated
        expr: timestamp(cairn_certificate_expiry_timestamp_seconds{kind="crl"}) - cairn_certificate_expiry_timestamp_seconds > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the update of the {{ $labels.certificate }} CRL of {{ $labels.instance }} is {{ $value | humanizeDuration }} overdue"
          description: "The member still uses the old list, so it accepts certificates that were revoked later. Install the current CRL."
          runbook: docs/troubleshooting/alerts.md#cairnrevocationlistoutdated

  - name: requests
    rules:
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: >-
          sum by (cluster, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|cairn).*",
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum by (cluster, job, instance, grpc_service, grpc_method)
            (rate(grpc_server_handled_total{job=~".*(etcd|cairn).*"}[5m])) > 0.01
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.grpc_method }} requests fail on {{ $labels.instance }}"
          description: "Check grpc_server_handled_total for the status code, and run `cairnctl doctor`."
          runbook: docs/troubleshooting/alerts.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdHighNumberOfFailedGRPCRequests
        expr: >-
          sum by (cluster, job, instance, grpc_service, grpc_method) (rate(grpc_server_handled_total{job=~".*(etcd|cairn).*",
            grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
            / sum by (cluster, job, instance, grpc_service, grpc_method)
            (rate(grpc_server_handled_total{job=~".*(etcd|cairn).*"}[5m])) > 0.05
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.grpc_method }} requests fail on {{ $labels.instance }}"
          description: "Check grpc_server_handled_total for the status code, and run `cairnctl doctor`."
          runbook: docs/troubleshooting/alerts.md#etcdhighnumberoffailedgrpcrequests
      - alert: etcdGRPCRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, grpc_service, grpc_method, le)
            (rate(grpc_server_handling_seconds_bucket{job=~".*(etcd|cairn).*", grpc_type="unary",
            grpc_method!="Defragment"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: p99 latency of {{ $labels.grpc_method }} is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Check disk and peer latency. `cairnctl top` shows the slowest requests and the most expensive clients."
          runbook: docs/troubleshooting/alerts.md#etcdgrpcrequestsslow

  - name: disk
    rules:
      - alert: etcdHighFsyncDurations
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, le)
            (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 WAL fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Slow fsyncs delay writes and can cause elections. Move the data directory to a faster or dedicated disk."
          runbook: docs/troubleshooting/alerts.md#etcdhighfsyncdurations
      - alert: etcdHighFsyncDurations
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, le)
            (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: p99 WAL fsync latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "Slow fsyncs delay writes and can cause elections. Move the data directory to a faster or dedicated disk."
          runbook: docs/troubleshooting/alerts.md#etcdhighfsyncdurations
      - alert: etcdHighCommitDurations
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, le)
            (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: p99 database commit latency is {{ $value | humanizeDuration }} on {{ $labels.instance }}"
          description: "The disk is too slow, or another program writes heavily to it. Move the data directory to a faster or dedicated disk."
          runbook: docs/troubleshooting/alerts.md#etcdhighcommitdurations

  - name: space
    rules:
      - alert: etcdDatabaseQuotaLowSpace
        expr: >-
          last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|cairn).*"}[5m])
            / last_over_time(etcd_server_quota_backend_bytes{job=~".*(etcd|cairn).*"}[5m]) > 0.95
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the database of {{ $labels.instance }} is at {{ $value | humanizePercentage }} of its quota"
          description: "Writes are rejected when the quota is full. Delete unneeded keys and compact, or raise `--quota-backend-bytes` and restart the members one at a time."
          runbook: docs/troubleshooting/alerts.md#etcddatabasequotalowspace
      - alert: etcdExcessiveDatabaseGrowth
        expr: >-
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|cairn).*"}[4h], 4 * 3600)
            > etcd_server_quota_backend_bytes{job=~".*(etcd|cairn).*"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the database of {{ $labels.instance }} will reach its quota within 4 hours"
          description: "The forecast uses the growth of the last 4 hours. Find the writing client with `cairnctl top`, and check that compaction runs."
          runbook: docs/troubleshooting/alerts.md#etcdexcessivedatabasegrowth
      - alert: etcdDatabaseHighFragmentationRatio
        expr: >-
          last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|cairn).*"}[5m])
            / last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|cairn).*"}[5m]) < 0.5
          and etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|cairn).*"} > 104857600
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: only {{ $value | humanizePercentage }} of the database file of {{ $labels.instance }} is in use"
          description: "Cairn normally shrinks the file automatically. To release the space now, or on etcd, run `cairnctl defrag` against this member."
          runbook: docs/troubleshooting/alerts.md#etcddatabasehighfragmentationratio

  # These metrics exist only with --backup-to. One member, the uploader, reports the lag.
  - name: backup
    rules:
      # The findings of `cairnctl backup status`; docs/troubleshooting/doctor.md explains each `problem`.
      - alert: cairnBackupProblem
        expr: max by (cluster, job, problem, severity) (cairn_backup_problems{severity!="note"}) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.job }}: backup problem {{ $labels.problem }}"
          description: "Run `cairnctl backup status` to see the member, the cause and the next step. See docs/troubleshooting/doctor.md#{{ $labels.problem }}"
          runbook: docs/troubleshooting/alerts.md#cairnbackupproblem
      - alert: cairnBackupStopped
        expr: sum by (cluster, job, store) (cairn_backup_is_shipping) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: no member uploads the backup to {{ $labels.store }}"
          description: "New writes are not backed up. Check that the cluster has a leader and that the repository is reachable."
          runbook: docs/troubleshooting/alerts.md#cairnbackupstopped
      - alert: cairnBackupImageOld
        expr: time() - max by (cluster, job, store) (cairn_backup_image_timestamp_seconds > 0) > 2 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the newest base backup in {{ $labels.store }} is {{ $value | humanizeDuration }} old"
          description: "A base backup is expected every day. Run `cairnctl backup status`. Delete nothing from the repository until a new one is complete."
          runbook: docs/troubleshooting/alerts.md#cairnbackupimageold
      - alert: cairnBackupHole
        expr: sum by (cluster, job, store) (increase(cairn_backup_gaps_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the backup in {{ $labels.store }} has a gap"
          description: "Compaction removed revisions before they were backed up, so they cannot be restored. A new base backup follows automatically. Check it with `cairnctl backup status`."
          runbook: docs/troubleshooting/alerts.md#cairnbackuphole
