# Unit tests of the alerts: `promtool test rules alerts_test.yml`. Each case describes a cluster and lists all alerts
# that must fire.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a healthy cluster raises no alert
    interval: 1m
    input_series:
      - {series: 'up{job="cairn", instance="m1"}', values: '1x300'}
      - {series: 'up{job="cairn", instance="m2"}', values: '1x300'}
      - {series: 'up{job="cairn", instance="m3"}', values: '1x300'}
      - {series: 'etcd_server_has_leader{job="cairn", instance="m1"}', values: '1x300'}
      - {series: 'etcd_server_leader_changes_seen_total{job="cairn", instance="m1"}', values: '1x300'}
      - {series: 'etcd_server_proposals_failed_total{job="cairn", instance="m1"}', values: '2x300'}
      - {series: 'etcd_debugging_server_alarms{job="cairn", instance="m1", alarm_type="NOSPACE"}', values: '0x300'}
      - {series: 'process_open_fds{job="cairn", instance="m1"}', values: '100x300'}
      - {series: 'process_max_fds{job="cairn", instance="m1"}', values: '1024x300'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Put", grpc_code="OK"}', values: '0+600x300'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Put", grpc_code="Unavailable"}', values: '0+1x300'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Put", grpc_code="InvalidArgument"}', values: '0+99x300'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="cairn", instance="m1"}', values: '400000000+1000x300'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="cairn", instance="m1"}', values: '300000000+1000x300'}
      - {series: 'etcd_server_quota_backend_bytes{job="cairn", instance="m1"}', values: '2147483648x300'}
      - {series: 'cairn_backup_lag_seconds{job="cairn", instance="m1", store="s"}', values: '3x300'}
      - {series: 'cairn_backup_is_shipping{job="cairn", instance="m1", store="s"}', values: '1x300'}
      - {series: 'cairn_backup_is_shipping{job="cairn", instance="m2", store="s"}', values: '0x300'}
      - {series: 'cairn_backup_image_timestamp_seconds{job="cairn", instance="m1", store="s"}', values: '1x300'}
      - {series: 'cairn_backup_gaps_total{job="cairn", instance="m1", store="s"}', values: '1x300'}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 290m, exp_samples: []}

  - name: a member reports conditions
    interval: 1m
    input_series:
      - {series: 'cairn_condition{job="cairn", instance="m1", condition="disk_full", severity="critical"}', values: '1x10'}
      - {series: 'cairn_condition{job="cairn", instance="m1", condition="cpu_starved", severity="warning"}', values: '1 0x9'}
      - {series: 'cairn_condition{job="cairn", instance="m2", condition="learner", severity="note"}', values: '1x10'}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 5m
        exp_samples:
          - {labels: 'ALERTS{alertname="cairnCondition", alertstate="firing", condition="disk_full", instance="m1", job="cairn", severity="critical"}', value: 1}

  - name: one member of three is down, then two
    interval: 1m
    input_series:
      - {series: 'up{job="cairn", instance="m1"}', values: '1x60'}
      - {series: 'up{job="cairn", instance="m2"}', values: '1x20 0x40'}
      - {series: 'up{job="cairn", instance="m3"}', values: '0x60'}
      - {series: 'etcd_server_has_leader{job="cairn", instance="m1"}', values: '1x20 0x40'}
      - {series: 'up{job="node", instance="m1"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="etcdMembersDown", severity="warning"}', value: 1}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdMembersDown", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdInsufficientMembers", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdNoLeader", severity="critical"}', value: 1}

  - name: a quorum of four members is three
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", cluster="a", instance="m1"}', values: '1x60'}
      - {series: 'up{job="etcd", cluster="a", instance="m2"}', values: '1x60'}
      - {series: 'up{job="etcd", cluster="a", instance="m3"}', values: '0x60'}
      - {series: 'up{job="etcd", cluster="a", instance="m4"}', values: '0x60'}
      - {series: 'up{job="etcd", cluster="b", instance="m1"}', values: '1x60'}
      - {series: 'up{job="etcd", cluster="b", instance="m2"}', values: '1x60'}
      - {series: 'up{job="etcd", cluster="b", instance="m3"}', values: '1x60'}
      - {series: 'up{job="etcd", cluster="b", instance="m4"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="etcdInsufficientMembers", cluster="a"}', value: 1}

  - name: leader changes, failed proposals, slow peers, an alarm and few file descriptors
    interval: 1m
    input_series:
      - {series: 'etcd_server_leader_changes_seen_total{job="cairn", instance="m1"}', values: '0+1x60'}
      - {series: 'etcd_server_proposals_failed_total{job="cairn", instance="m1"}', values: '0+1x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="cairn", instance="m1", To="2", le="0.1024"}', values: '0+1x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="cairn", instance="m1", To="2", le="0.4096"}', values: '0+9x60'}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="cairn", instance="m1", To="2", le="+Inf"}', values: '0+9x60'}
      - {series: 'etcd_debugging_server_alarms{job="cairn", instance="m1", alarm_type="CORRUPT"}', values: '1x60'}
      - {series: 'process_open_fds{job="cairn", instance="m1"}', values: '900x60'}
      - {series: 'process_max_fds{job="cairn", instance="m1"}', values: '1024x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="etcdHighNumberOfLeaderChanges"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedProposals"}', value: 1}
          - {labels: '{alertname="etcdMemberCommunicationSlow"}', value: 1}
          - {labels: '{alertname="cairnAlarmRaised"}', value: 1}
          - {labels: '{alertname="cairnFewDescriptorsLeft"}', value: 1}

  - name: requests fail or are slow
    interval: 1m
    input_series:
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Put", grpc_code="OK"}', values: '0+97x60'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Put", grpc_code="Unavailable"}', values: '0+3x60'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Txn", grpc_code="OK"}', values: '0+90x60'}
      - {series: 'grpc_server_handled_total{job="cairn", instance="m1", grpc_method="Txn", grpc_code="DeadlineExceeded"}', values: '0+10x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="cairn", instance="m1", grpc_type="unary", grpc_method="Range", le="0.1"}', values: '0+1x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="cairn", instance="m1", grpc_type="unary", grpc_method="Range", le="0.25"}', values: '0+9x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="cairn", instance="m1", grpc_type="unary", grpc_method="Range", le="+Inf"}', values: '0+9x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="cairn", instance="m1", grpc_type="unary", grpc_method="Defragment", le="10"}', values: '0+0x60'}
      - {series: 'grpc_server_handling_seconds_bucket{job="cairn", instance="m1", grpc_type="unary", grpc_method="Defragment", le="+Inf"}', values: '0+9x60'}
    promql_expr_test:
      - expr: count by (alertname, grpc_method, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", grpc_method="Put", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", grpc_method="Txn", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighNumberOfFailedGRPCRequests", grpc_method="Txn", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdGRPCRequestsSlow", grpc_method="Range", severity="critical"}', value: 1}

  - name: slow disks
    interval: 1m
    input_series:
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m1", le="0.512"}', values: '0+90x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m1", le="1.024"}', values: '0+100x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m1", le="+Inf"}', values: '0+100x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m2", le="1.024"}', values: '0+1x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m2", le="4.096"}', values: '0+9x60'}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="cairn", instance="m2", le="+Inf"}', values: '0+9x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="cairn", instance="m1", le="0.128"}', values: '0+1x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="cairn", instance="m1", le="0.512"}', values: '0+9x60'}
      - {series: 'etcd_disk_backend_commit_duration_seconds_bucket{job="cairn", instance="m1", le="+Inf"}', values: '0+9x60'}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="etcdHighFsyncDurations", instance="m1", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations", instance="m2", severity="warning"}', value: 1}
          - {labels: '{alertname="etcdHighFsyncDurations", instance="m2", severity="critical"}', value: 1}
          - {labels: '{alertname="etcdHighCommitDurations", instance="m1", severity="warning"}', value: 1}

  - name: full, growing and fragmented databases
    interval: 1m
    input_series:
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="cairn", instance="full"}', values: '960x300'}
      - {series: 'etcd_server_quota_backend_bytes{job="cairn", instance="full"}', values: '1000x300'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="cairn", instance="grows"}', values: '100+1x300'}
      - {series: 'etcd_server_quota_backend_bytes{job="cairn", instance="grows"}', values: '500x300'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="cairn", instance="fragmented"}', values: '500000000x300'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="cairn", instance="fragmented"}', values: '200000000x300'}
      - {series: 'etcd_mvcc_db_total_size_in_bytes{job="cairn", instance="small"}', values: '5000x300'}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="cairn", instance="small"}', values: '2000x300'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 280m
        exp_samples:
          - {labels: '{alertname="etcdDatabaseQuotaLowSpace", instance="full"}', value: 1}
          - {labels: '{alertname="etcdExcessiveDatabaseGrowth", instance="grows"}', value: 1}
          - {labels: '{alertname="etcdDatabaseHighFragmentationRatio", instance="fragmented"}', value: 1}

  - name: backup findings fire with their own severity, notes do not
    interval: 1m
    input_series:
      - {series: 'cairn_backup_problems{job="cairn", instance="m1", problem="no-access", severity="warning"}', values: '1x20'}
      - {series: 'cairn_backup_problems{job="cairn", instance="m2", problem="no-access", severity="warning"}', values: '1x20'}
      - {series: 'cairn_backup_problems{job="cairn", instance="m1", problem="upload-failing", severity="critical"}', values: '0x20'}
      - {series: 'cairn_backup_problems{job="cairn", instance="m1", problem="status-unknown", severity="note"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, problem, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="cairnBackupProblem", problem="no-access", severity="warning"}', value: 1}

  - name: a gap in the backup
    interval: 1m
    input_series:
      - {series: 'cairn_backup_gaps_total{job="cairn", instance="m1", store="s"}', values: '0x30 1x90'}
      - {series: 'cairn_backup_gaps_total{job="cairn", instance="m2", store="new"}', values: '0x30 1x90'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="cairnBackupHole"}', value: 2}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 110m, exp_samples: []}
