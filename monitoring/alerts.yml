# Alerts on kvnode's metrics, for `rule_files` of Prometheus. They expect that every node is scraped under one job, here
# `kvnode`; docs/monitoring.md (in the package: /usr/share/doc/kvnode/docs) says what to do about each.
groups:
  - name: kvnode
    rules:
      - alert: KvnodeDown
        expr: up{job="kvnode"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer: keys that have their only copy there cannot be read or written."
      - alert: KvnodeUnhealthy
        expr: kvnode_healthy == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is not healthy; /healthz says why."
      - alert: KvnodeReadOnly
        expr: kvnode_store_read_only == 1
        labels: {severity: critical}
        annotations:
          summary: "A sync failed on {{ $labels.instance }}: no PUT or DEL until it is restarted. Check its disk first."
      - alert: KvnodeDamagedValues
        expr: kvnode_quarantined_files > 0
        labels: {severity: critical}
        annotations:
          summary: "Damaged values in quarantine/ on {{ $labels.instance }}: {{ $value }}."
      - alert: KvnodeIncompleteValues
        expr: kvnode_incomplete_values > 0
        labels: {severity: critical}
        annotations:
          summary: "Values that lack a part: {{ $value }}. kvctl check on {{ $labels.instance }} names them."
      - alert: KvnodeDamageFound
        expr: increase(kvnode_damaged_values_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "A damaged value was found on {{ $labels.instance }}."
      - alert: KvnodePeerDown
        expr: kvnode_peer_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} gets no answer from {{ $labels.peer }}."
      - alert: KvnodePeerListsDiffer
        expr: count by (job) (count by (job, fingerprint) (kvnode_peer_list_info)) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The nodes have {{ $value }} different peer lists: a changed list takes effect once most nodes have it."
      - alert: KvnodeAccessDiffers
        expr: count by (job) (count by (job, security) (kvnode_settings_info)) > 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The hosts' settings about access differ, so one may admit clients that the others refuse."
      - alert: KvnodeSettingsDiffer
        expr: count by (job) (count by (job, all) (kvnode_settings_info)) > 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "Settings that should be the same differ between the hosts; kvctl status names them."
      # Every warning of a node that has no alert of its own, also those of later releases.
      - alert: KvnodeProblem
        expr: >-
          kvnode_problem{severity!="note", code!~"slow_(disk|link|host)|writes_slowed|disk_(down|failed|nearly_full)|unhealthy|parts_missing|copies_missing",
          code!~"rules_unknown|expiry_.*|versions_without_rule|configuration_refused|waiting_for_.*|certificate|connections_refused"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}; kvctl status says what to do."
      - alert: KvnodeLayoutWaits
        expr: kvnode_layout_waiting == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for somebody to do something about the list of hosts; /healthz says what."
      - alert: KvnodeCopiesMissing
        expr: kvnode_keys_behind_seconds > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} knows of keys that have had too few copies for {{ $value | humanizeDuration }}."
      # The node has waited ten seconds already.
      - alert: KvnodeHostSlow
        expr: kvnode_problem{code=~"slow_disk|slow_link|slow_host"} == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is much slower than the other hosts: {{ $labels.code }}."
      - alert: KvnodeDiskDown
        expr: kvnode_disk_info{state=~"missing|failed|hanging"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Disk {{ $labels.disk }} of {{ $labels.instance }} is {{ $labels.state }}: {{ $labels.path }} {{ $labels.serial }}"
      - alert: KvnodeDiskGivenUp
        expr: kvnode_disk_info{state="given_up"} == 1
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.disk }} of {{ $labels.instance }} is to be replaced: {{ $labels.path }} {{ $labels.serial }}"
      - alert: KvnodeOneDiskNearlyFull
        expr: kvnode_disk_free_bytes / kvnode_disk_size_bytes < 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Disk {{ $labels.disk }} of {{ $labels.instance }} has less than 10 % free."
      - alert: KvnodeRulesNeedAttention
        expr: kvnode_problem{code=~"rules_unknown|expiry_.*|versions_without_rule"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not apply its rules: {{ $labels.code }}."
      - alert: KvnodeWritesSlowed
        expr: kvnode_problem{code="writes_slowed"} == 1
        labels: {severity: warning}
        annotations:
          summary: "Writes through {{ $labels.instance }} wait for a slow host that keeps falling behind."
      - alert: KvnodeConfigurationRefused
        expr: kvnode_configuration_refused == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused its newest configuration and uses an older one; /healthz says why."
      - alert: KvnodeDiskFillsUp
        expr: kvnode_store_free_bytes / kvnode_store_size_bytes < 0.10
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Less than a tenth of the disk of {{ $labels.instance }} is free; below MinFree= it takes no PUT."
      - alert: KvnodeDescriptorsRunOut
        expr: process_open_fds{job="kvnode"} / process_max_fds{job="kvnode"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has more than 80 % of its file descriptors open."
      - alert: KvnodeConnectionsRefused
        expr: increase(kvnode_connections_refused_total{reason="too_many"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refused connections because of MaxConnections=."
      - alert: KvnodeRestarts
        expr: changes(process_start_time_seconds{job="kvnode"}[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} was restarted {{ $value }} times in half an hour."
      - alert: KvnodeCertificateExpires
        # The node knows each certificate's lifetime, which may be shorter than a week.
        expr: kvnode_certificate_expiry_seconds - time() < 7 * 86400 and on (job, instance) kvnode_problem{code="certificate"}
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} has not been renewed, and expires in {{ $value | humanizeDuration }}."
      - alert: KvnodeCheckOverdue
        # A host that was never checked counts from the creation of its store.
        expr: time() - (kvnode_last_check_time_seconds or kvnode_store_created_time_seconds) > 15 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The values of {{ $labels.instance }} have not been compared with their checksums for two weeks."
      - alert: KvnodeCheckFailed
        expr: kvnode_last_check_exit_status != 0
        labels: {severity: warning}
        annotations:
          summary: "The last check on {{ $labels.instance }} ended with status {{ $value }} (3: damage)."
      - alert: KvnodePrefixNearlyFull
        # Each host counts the whole cluster.
        expr: max by (job, prefix) (kvnode_prefix_used_bytes / kvnode_prefix_size_bytes) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its quota."
      - alert: KvnodeSecondSiteBehind
        # Each host's time is true, so the latest counts. It is 0 during the first copy, whose failures KvnodeProblem reports.
        expr: 0 < max by (job, prefix) (kvnode_follow_complete_timestamp_seconds) < time() - 900
        labels: {severity: warning}
        annotations:
          summary: "The second site of {{ $labels.prefix }} is complete up to {{ $value | humanizeTimestamp }}."
      - alert: KvnodeBackupOverdue
        # A weekly backup is in time. A host that was never backed up has no such metric.
        expr: kvnode_last_backup_age_seconds > 8 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.instance }} is more than eight days old."
