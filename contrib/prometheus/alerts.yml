# Alerts for clusters of Cairn and etcd.  README.md says how to use them and what each asks of you.
#
# A cluster is what has one job, and one label `cluster` where that is set.  Alerts that etcd users know have the
# names they know (etcd...); those on what only Cairn exports begin with cairn.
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
          summary: "{{ $labels.job }}: {{ $value }} member(s) do not answer"
          description: "Nothing is lost while a quorum is left. Start them again, or replace them before another one fails."
      - alert: etcdInsufficientMembers
        expr: >-
          sum by (cluster, job) (up{job=~".*(etcd|cairn).*"})
            < floor(count by (cluster, job) (up{job=~".*(etcd|cairn).*"}) / 2) + 1
        for: 3m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: only {{ $value }} member(s) left, no quorum"
          description: "Nothing can be written. Save a snapshot of a member that is left before anything else is stopped."
      - alert: etcdNoLeader
        expr: etcd_server_has_leader{job=~".*(etcd|cairn).*"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} knows no leader"
          description: "It takes no writes and no linearizable reads. Its log names the peers that it cannot reach."
      - alert: etcdHighNumberOfLeaderChanges
        expr: >-
          max by (cluster, job) (increase(etcd_server_leader_changes_seen_total{job=~".*(etcd|cairn).*"}[15m])) >= 4
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the leader changed {{ $value | humanize }} times in 15 minutes"
          description: "Each change stops writes for a moment. Causes are slow disks, a network that loses packets, or too little CPU."
      - alert: etcdHighNumberOfFailedProposals
        expr: increase(etcd_server_proposals_failed_total{job=~".*(etcd|cairn).*"}[15m]) > 5
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $value | humanize }} writes failed at {{ $labels.instance }} in 15 minutes"
          description: "They found no leader, or no quorum in time."
      - alert: etcdMemberCommunicationSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, To, le)
            (rate(etcd_network_peer_round_trip_time_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: from {{ $labels.instance }} to {{ $labels.To }} and back takes {{ $value | humanizeDuration }}"
          description: "Every write waits for that. Longer distances need longer --heartbeat-interval and --election-timeout."
      - alert: cairnAlarmRaised
        expr: sum by (cluster, job, alarm_type) (etcd_debugging_server_alarms{job=~".*(etcd|cairn).*"}) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: alarm {{ $labels.alarm_type }}, writes are refused"
          description: "NOSPACE: delete what nobody needs and compact, or `cairnctl quota --set SIZE`; for an etcd then defragment and disarm. CORRUPT: replace the member that differs first."
      - alert: cairnFewDescriptorsLeft
        expr: >-
          process_open_fds{job=~".*(etcd|cairn).*"} / process_max_fds{job=~".*(etcd|cairn).*"} > 0.8
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} has {{ $value | humanizePercentage }} of its descriptors open"
          description: "At the end idle clients are put off. Raise LimitNOFILE, or find who opens so many connections."

  # One alert for each row of Cairn's table of conditions. The labels carry the texts, so a new row needs no new rule.
  # The excluded conditions have a rule of their own in this file.
  - name: conditions
    rules:
      - alert: cairnCondition
        expr: >-
          cairn_condition{severity=~"warning|critical",
            condition!~"no_leader|backup_problem|disk_stalled|corrupt_pages_.*"} == 1
        for: 1m
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }}: {{ $labels.summary }}"
          description: "{{ $labels.action }}"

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
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.grpc_method }} fail at {{ $labels.instance }}"
          description: "Counted are endings that are the cluster's doing, not a client's."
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
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of {{ $labels.grpc_method }} fail at {{ $labels.instance }}"
          description: "Counted are endings that are the cluster's doing, not a client's."
      - alert: etcdGRPCRequestsSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, grpc_service, grpc_method, le)
            (rate(grpc_server_handling_seconds_bucket{job=~".*(etcd|cairn).*", grpc_type="unary",
            grpc_method!="Defragment"}[5m]))) > 0.15
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: one {{ $labels.grpc_method }} in a hundred takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: "Look at the disk's and the peers' latencies first, then for clients that read very much at once."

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
          summary: "{{ $labels.job }}: syncing the log takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: "Every write waits for it. The disk is too slow or shared with somebody who writes much."
      - alert: etcdHighFsyncDurations
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, le)
            (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 1
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: syncing the log takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: "Leaders are lost at this point. Move the member to another disk."
      - alert: etcdHighCommitDurations
        expr: >-
          histogram_quantile(0.99, sum by (cluster, job, instance, le)
            (rate(etcd_disk_backend_commit_duration_seconds_bucket{job=~".*(etcd|cairn).*"}[5m]))) > 0.25
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: writing the database takes {{ $value | humanizeDuration }} at {{ $labels.instance }}"
          description: "The disk is too slow, or shared with somebody who writes much."
      - alert: cairnDiskStalled
        expr: cairn_disk_stalled_seconds > 5
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} has stood still for {{ $value | humanizeDuration }}"
          description: "Nothing written to {{ $labels.data_dir }} becomes durable. The member goes on by itself when the disk does."
      - alert: cairnDiskDamages
        expr: cairn_db_damaged_runs_total > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the disk of {{ $labels.instance }} has damaged {{ $value }} places of the database"
          description: "The member mends what it can. Replace the disk of {{ $labels.data_dir }} before it loses more."
      - alert: cairnDatabaseLost
        expr: cairn_db_lost_runs > 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: {{ $value }} places of the database of {{ $labels.instance }} are lost and do not come back"
          description: "Reads of them fail. Restart the member: it gets another one's database. The only member needs a backup."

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
          summary: "{{ $labels.job }}: {{ $value | humanizePercentage }} of the quota is used at {{ $labels.instance }}"
          description: "At 100 % writes are refused. Delete what nobody needs and compact, or allow more: `cairnctl quota --set SIZE`."
      - alert: etcdExcessiveDatabaseGrowth
        expr: >-
          predict_linear(etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|cairn).*"}[4h], 4 * 3600)
            > etcd_server_quota_backend_bytes{job=~".*(etcd|cairn).*"}
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.instance }} will reach its quota within four hours"
          description: "It grows as fast as in the last four. `cairnctl get PREFIX --prefix --count-only` finds who writes."
      - alert: etcdDatabaseHighFragmentationRatio
        expr: >-
          last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|cairn).*"}[5m])
            / last_over_time(etcd_mvcc_db_total_size_in_bytes{job=~".*(etcd|cairn).*"}[5m]) < 0.5
          and etcd_mvcc_db_total_size_in_use_in_bytes{job=~".*(etcd|cairn).*"} > 104857600
        for: 2h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: only {{ $value | humanizePercentage }} of the file of {{ $labels.instance }} is in use"
          description: "On Cairn the rest comes back by itself within an hour or two, unless somebody reads an old state for as long; on etcd `etcdctl defrag` does it."

  # Where --backup-to is set.  One member ships; it knows best.
  - name: backup
    rules:
      # The findings of `cairnctl backup status`; docs/operations.md explains each `problem`.
      - alert: cairnBackupProblem
        expr: max by (cluster, job, problem, severity) (cairn_backup_problems{severity!="note"}) > 0
        for: 5m
        annotations:
          summary: "{{ $labels.job }}: backup problem {{ $labels.problem }}"
          description: "`cairnctl backup status` shows the member, the reason and what to do."
      - alert: cairnBackupLate
        # Members of 0.2.0 only.  Newer ones take --backup-interval into account and report log-stopped.
        expr: max by (cluster, job, store) (cairn_backup_lag_seconds unless on (instance) cairn_backup_problems) > 300
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: the backup is {{ $value | humanizeDuration }} behind"
          description: "What was written since would be lost with the cluster. The log of the member that ships names the cause."
      - alert: cairnBackupStopped
        expr: sum by (cluster, job, store) (cairn_backup_is_shipping) == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }}: no member backs up to {{ $labels.store }}"
          description: "One of them should. Is there a leader, and does the store answer?"
      - alert: cairnBackupImageOld
        expr: time() - max by (cluster, job, store) (cairn_backup_image_timestamp_seconds > 0) > 2 * 86400
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: the newest image in {{ $labels.store }} is {{ $value | humanizeDuration }} old"
          description: "There should be one a day. Remove nothing from the store until there is a new one."
      - alert: cairnBackupHole
        expr: sum by (cluster, job, store) (increase(cairn_backup_holes_total[1h])) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }}: some points of time are missing in {{ $labels.store }}"
          description: "A compaction removed what had not been backed up yet. Newer points are whole again; compact less often."
