# Tests of alerts that take days to fire. The long evaluation interval keeps them fast.
rule_files: [alerts.yml]
evaluation_interval: 30m
tests:
  - name: the backup has stopped, or has an old base backup
    interval: 1m
    input_series:
      - {series: 'cairn_backup_is_shipping{job="cairn", instance="m1", store="stopped"}', values: '0x3600'}
      - {series: 'cairn_backup_is_shipping{job="cairn", instance="m2", store="stopped"}', values: '0x3600'}
      - {series: 'cairn_backup_image_timestamp_seconds{job="cairn", instance="m1", store="old"}', values: '7200x3600'}
      - {series: 'cairn_backup_image_timestamp_seconds{job="cairn", instance="m2", store="old"}', values: '0x3600'}
    promql_expr_test:
      - expr: count by (alertname, store) (ALERTS{alertstate="firing"})
        eval_time: 60h
        exp_samples:
          - {labels: '{alertname="cairnBackupStopped", store="stopped"}', value: 1}
          - {labels: '{alertname="cairnBackupImageOld", store="old"}', value: 1}
