# promtool test rules monitoring/alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # All is well, which no alert takes for trouble.
  - interval: 1m
    input_series:
      - {series: 'up{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_healthy{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_store_read_only{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_quarantined_files{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_incomplete_values{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_damaged_values_total{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_peer_up{job="kvnode",instance="node1",peer="node2"}', values: '1x60'}
      - {series: 'kvnode_peer_list_info{job="kvnode",instance="node1",fingerprint="aa"}', values: '1x60'}
      - {series: 'kvnode_peer_list_info{job="kvnode",instance="node2",fingerprint="aa"}', values: '1x60'}
      - {series: 'kvnode_layout_waiting{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_keys_behind_seconds{job="kvnode",instance="node1"}', values: '0+60x59 0'}
      - {series: 'kvnode_configuration_refused{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_store_free_bytes{job="kvnode",instance="node1"}', values: '50x60'}
      - {series: 'kvnode_store_size_bytes{job="kvnode",instance="node1"}', values: '100x60'}
      - {series: 'process_open_fds{job="kvnode",instance="node1"}', values: '40x60'}
      - {series: 'process_max_fds{job="kvnode",instance="node1"}', values: '100x60'}
      - {series: 'kvnode_connections_refused_total{job="kvnode",instance="node1",reason="too_many"}', values: '7x60'}
      - {series: 'process_start_time_seconds{job="kvnode",instance="node1"}', values: '5x60'}
      - {series: 'kvnode_last_check_time_seconds{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_last_check_exit_status{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_store_created_time_seconds{job="kvnode",instance="node1"}', values: '-2000000x60'}
    promql_expr_test:
      - {expr: 'count(ALERTS) or vector(0)', eval_time: 59m, exp_samples: [{labels: '{}', value: 0}]}
  # Everything at once; each alert fires.
  - interval: 1m
    input_series:
      - {series: 'up{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_healthy{job="kvnode",instance="node1"}', values: '0x60'}
      - {series: 'kvnode_store_read_only{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_quarantined_files{job="kvnode",instance="node1"}', values: '2x60'}
      - {series: 'kvnode_incomplete_values{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_damaged_values_total{job="kvnode",instance="node1"}', values: '0+1x60'}
      - {series: 'kvnode_peer_up{job="kvnode",instance="node1",peer="node2"}', values: '0x60'}
      - {series: 'kvnode_peer_list_info{job="kvnode",instance="node1",fingerprint="aa"}', values: '1x60'}
      - {series: 'kvnode_peer_list_info{job="kvnode",instance="node2",fingerprint="bb"}', values: '1x60'}
      - {series: 'kvnode_layout_waiting{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_keys_behind_seconds{job="kvnode",instance="node1"}', values: '3600+60x60'}
      - {series: 'kvnode_configuration_refused{job="kvnode",instance="node1"}', values: '1x60'}
      - {series: 'kvnode_store_free_bytes{job="kvnode",instance="node1"}', values: '5x60'}
      - {series: 'kvnode_store_size_bytes{job="kvnode",instance="node1"}', values: '100x60'}
      - {series: 'process_open_fds{job="kvnode",instance="node1"}', values: '90x60'}
      - {series: 'process_max_fds{job="kvnode",instance="node1"}', values: '100x60'}
      - {series: 'kvnode_connections_refused_total{job="kvnode",instance="node1",reason="too_many"}', values: '0+3x60'}
      - {series: 'process_start_time_seconds{job="kvnode",instance="node1"}', values: '0+60x60'}
      - {series: 'kvnode_last_check_time_seconds{job="kvnode",instance="node1"}', values: '-2000000x60'}
      - {series: 'kvnode_last_check_exit_status{job="kvnode",instance="node1"}', values: '3x60'}
    promql_expr_test:
      - {expr: 'count(count by (alertname) (ALERTS{alertstate="firing"}))', eval_time: 59m, exp_samples: [{labels: '{}', value: 17}]}
    alert_rule_test:
      - alertname: KvnodePeerListsDiffer
        eval_time: 30m
        exp_alerts:
          - exp_labels: {severity: critical, job: kvnode}
            exp_annotations:
              summary: "The nodes have 2 different peer lists: a changed list takes effect once most nodes have it."
      - alertname: KvnodeCopiesMissing
        eval_time: 5m
        exp_alerts: []
      - alertname: KvnodeCopiesMissing
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvnode, instance: node1}
            exp_annotations:
              summary: "node1 knows of keys that have had too few copies for 1h 20m 0s."
      - alertname: KvnodeLayoutWaits
        eval_time: 10m
        exp_alerts: []
      - alertname: KvnodeLayoutWaits
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvnode, instance: node1}
            exp_annotations:
              summary: "node1 waits for somebody to do something about the list of hosts; /healthz says what."
  # Neither host was ever checked; only the store of node1 is older than two weeks.
  - interval: 1m
    input_series:
      - {series: 'kvnode_store_created_time_seconds{job="kvnode",instance="node1"}', values: '-2000000x10'}
      - {series: 'kvnode_store_created_time_seconds{job="kvnode",instance="node2"}', values: '0x10'}
    alert_rule_test:
      - alertname: KvnodeCheckOverdue
        eval_time: 5m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvnode, instance: node1}
            exp_annotations:
              summary: "The values of node1 have not been compared with their checksums for two weeks."
  - interval: 1m
    input_series:
      - {series: 'kvnode_settings_info{job="kvnode",instance="node1",security="aa",all="bb"}', values: '1x69'}
      - {series: 'kvnode_settings_info{job="kvnode",instance="node2",security="cc",all="dd"}', values: '1x69'}
      - {series: 'kvnode_problem{instance="node1",code="stalled",severity="warning"}', values: '1x9'}
      - {series: 'kvnode_problem{instance="node1",code="disk_down",severity="critical"}', values: '1x9'}
      - {series: 'kvnode_problem{instance="node2",code="file_system_unfit",severity="note"}', values: '1x9'}
    alert_rule_test:
      - alertname: KvnodeAccessDiffers
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: kvnode}
            exp_annotations:
              summary: "The hosts' settings about access differ, so one may admit clients that the others refuse."
      - alertname: KvnodeSettingsDiffer
        eval_time: 61m
        exp_alerts:
          - exp_labels: {severity: warning, job: kvnode}
            exp_annotations:
              summary: "Settings that should be the same differ between the hosts; kvctl status names them."
      - alertname: KvnodeProblem
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1, code: stalled}
            exp_annotations:
              summary: "node1 reports stalled; kvctl status says what to do."
  # A mount option is no sickness.
  - interval: 15s
    input_series:
      - {series: 'kvnode_problem{job="kvnode",instance="node1",code="slow_mount",severity="warning"}', values: '1x4'}
      - {series: 'kvnode_problem{job="kvnode",instance="node3",code="slow_link",severity="warning"}', values: '1x4'}
    alert_rule_test:
      - alertname: KvnodeHostSlow
        eval_time: 0s
        exp_alerts:
          - exp_labels: {severity: warning, job: kvnode, instance: node3, code: slow_link}
            exp_annotations:
              summary: "node3 is much slower than the other hosts: slow_link."
  - interval: 1m
    input_series:
      - {series: 'kvnode_disk_info{instance="node1",disk="1",state="draining",path="/mnt/a",serial="A1"}', values: '1x12'}
      - {series: 'kvnode_disk_info{instance="node1",disk="2",state="hanging",path="/mnt/b",serial="B2"}', values: '1x12'}
      - {series: 'kvnode_disk_info{instance="node1",disk="3",state="given_up",path="/mnt/c",serial="C3"}', values: '1x12'}
      - {series: 'kvnode_disk_free_bytes{instance="node1",disk="1"}', values: '5x12'}
      - {series: 'kvnode_disk_size_bytes{instance="node1",disk="1"}', values: '100x12'}
    alert_rule_test:
      - alertname: KvnodeDiskDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, instance: node1, disk: "2", state: hanging, path: /mnt/b, serial: B2}
            exp_annotations: {summary: "Disk 2 of node1 is hanging: /mnt/b B2"}
      - alertname: KvnodeDiskGivenUp
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1, disk: "3", state: given_up, path: /mnt/c, serial: C3}
            exp_annotations: {summary: "Disk 3 of node1 is to be replaced: /mnt/c C3"}
      - alertname: KvnodeOneDiskNearlyFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1, disk: "1"}
            exp_annotations: {summary: "Disk 1 of node1 has less than 10 % free."}
  - interval: 1m
    input_series:
      - {series: 'kvnode_last_backup_age_seconds{instance="node1"}', values: '700000'}
      - {series: 'kvnode_last_backup_age_seconds{instance="node2"}', values: '605000'}
    alert_rule_test:
      - alertname: KvnodeBackupOverdue
        eval_time: 0s
        exp_alerts:
          - exp_labels: {severity: warning, instance: node1}
            exp_annotations: {summary: "The last backup of node1 is more than eight days old."}
  - interval: 1m
    input_series:
      - {series: 'kvnode_follow_complete_timestamp_seconds{instance="node1", prefix="stuck/"}', values: '60x20'}
      - {series: 'kvnode_follow_complete_timestamp_seconds{instance="node1", prefix="well/"}', values: '60x20'}
      - {series: 'kvnode_follow_complete_timestamp_seconds{instance="node2", prefix="well/"}', values: '0+60x20'}
      - {series: 'kvnode_follow_complete_timestamp_seconds{instance="node1", prefix="new/"}', values: '0x20'}
    alert_rule_test:
      - alertname: KvnodeSecondSiteBehind
        eval_time: 20m
        exp_alerts:
          - exp_labels: {severity: warning, prefix: stuck/}
            exp_annotations: {summary: "The second site of stuck/ is complete up to 1970-01-01 00:01:00 +0000 UTC."}
  - interval: 1m
    input_series:
      - {series: 'kvnode_prefix_size_bytes{instance="node1", prefix="team/"}', values: '1000x10'}
      - {series: 'kvnode_prefix_used_bytes{instance="node1", prefix="team/"}', values: '900x10'}
      - {series: 'kvnode_prefix_size_bytes{instance="node2", prefix="team/"}', values: '1000x10'}
      - {series: 'kvnode_prefix_used_bytes{instance="node2", prefix="team/"}', values: '900x10'}
      - {series: 'kvnode_prefix_size_bytes{instance="node1", prefix="well/"}', values: '1000x10'}
      - {series: 'kvnode_prefix_used_bytes{instance="node1", prefix="well/"}', values: '899x10'}
    alert_rule_test:
      - alertname: KvnodePrefixNearlyFull
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, prefix: team/}
            exp_annotations: {summary: "team/ uses 90% of its quota."}
  - interval: 1m
    input_series:
      - {series: 'kvnode_certificate_expiry_seconds{instance="short-lived"}', values: '432000x10'}
      - {series: 'kvnode_certificate_expiry_seconds{instance="overdue"}', values: '87000x10'}
      - {series: 'kvnode_problem{instance="overdue", code="certificate", severity="warning"}', values: '1x10'}
    alert_rule_test:
      - alertname: KvnodeCertificateExpires
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, instance: overdue}
            exp_annotations: {summary: "The certificate of overdue has not been renewed, and expires in 1d 0h 0m 0s."}
