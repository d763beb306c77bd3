# Tests of the certificate alerts. The tests' clock starts at 0, so earlier times are negative. A day has 86400 s.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: one-year certificates with 22, 20 and 6 days left, and an expired CA
    interval: 1m
    input_series:
      - {series: 'cairn_certificate_expiry_timestamp_seconds{instance="m1", kind="leaf"}', values: '1900800x10'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{instance="m1", kind="leaf"}', values: '-29635200x10'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{instance="m2", kind="leaf"}', values: '1728000x10'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{instance="m2", kind="leaf"}', values: '-29808000x10'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{instance="m3", kind="chain"}', values: '518400x10'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{instance="m3", kind="chain"}', values: '-31017600x10'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{instance="m4", kind="ca"}', values: '-86400x10'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{instance="m4", kind="ca"}', values: '-31622400x10'}
    promql_expr_test:
      - expr: count by (alertname, instance, severity) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="cairnCertificateExpiring", instance="m2", severity="warning"}', value: 1}
          - {labels: '{alertname="cairnCertificateExpiring", instance="m3", severity="warning"}', value: 1}
          - {labels: '{alertname="cairnCertificateExpiring", instance="m3", severity="critical"}', value: 1}
          - {labels: '{alertname="cairnCertificateExpiring", instance="m4", severity="warning"}', value: 1}
          - {labels: '{alertname="cairnCertificateExpiring", instance="m4", severity="critical"}', value: 1}

  # Each sample has 10 s left, and the rules are evaluated up to 2 minutes after it.
  - name: 30-second certificates raise no alert until their renewal stops
    interval: 3m
    input_series:
      - {series: 'cairn_certificate_expiry_timestamp_seconds{kind="leaf"}', values: '10+180x5 910x5'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{kind="leaf"}', values: '-20+180x5 880x5'}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS[17m])', eval_time: 17m, exp_samples: []}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 19m
        exp_samples:
          - {labels: '{alertname="cairnCertificateExpiring", severity="critical"}', value: 1}

  - name: a one-hour certificate that is not renewed raises both alerts before it expires
    interval: 1m
    input_series:
      - series: 'cairn_certificate_expiry_timestamp_seconds{job="cairn", instance="m1", certificate="peer", kind="leaf", position="1"}'
        values: '3600x60'
      - series: 'cairn_certificate_not_before_timestamp_seconds{job="cairn", instance="m1", certificate="peer", kind="leaf", position="1"}'
        values: '0x60'
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 47m, exp_samples: []}
      - {expr: 'count(ALERTS{alertstate="firing"})', eval_time: 58m, exp_samples: [{value: 2}]}
    alert_rule_test:
      - alertname: cairnCertificateExpiring
        eval_time: 55m
        exp_alerts:
          - exp_labels: {job: cairn, instance: m1, certificate: peer, kind: leaf, position: '1', severity: warning}
            exp_annotations:
              summary: "cairn: peer leaf certificate 1 of m1 expires in 5m 0s"
              description: "Connections that depend on it fail after it expires. Renew it, or find out why its automatic renewal has stopped."
              runbook: docs/troubleshooting/alerts.md#cairncertificateexpiring

  - name: the alert ends when the member stops exporting a replaced CA
    interval: 1m
    input_series:
      - {series: 'cairn_certificate_expiry_timestamp_seconds{kind="ca", position="1"}', values: '600x9 stale'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{kind="ca", position="1"}', values: '-31536000x9 stale'}
      - {series: 'cairn_certificate_expiry_timestamp_seconds{kind="ca", position="2"}', values: '31536000x20'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{kind="ca", position="2"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'count by (position) (ALERTS{alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{position="1"}', value: 2}]}
      - {expr: 'ALERTS', eval_time: 11m, exp_samples: []}

  - name: a CRL raises only a warning, after its next update was due
    interval: 1m
    input_series:
      - {series: 'cairn_certificate_expiry_timestamp_seconds{kind="crl"}', values: '600x30'}
      - {series: 'cairn_certificate_not_before_timestamp_seconds{kind="crl"}', values: '-604800x30'}
    promql_expr_test:
      - {expr: 'ALERTS', eval_time: 9m, exp_samples: []}
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="cairnRevocationListOutdated", severity="warning"}', value: 1}

  - name: a client certificate that is due raises the alert of the conditions
    interval: 1m
    input_series:
      - {series: 'cairn_condition{condition="client_certificate_renewal_due", severity="warning"}', values: '1x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="cairnCondition"}', value: 1}
