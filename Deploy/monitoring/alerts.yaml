# Prometheus alert rules for FileStore. Docs/Operating/Runbooks.md has a section for each alert.
#
# critical: clients are affected or data is at risk, so wake someone. warning: act within a working day.

groups:
  - name: filestore-availability
    rules:
      - alert: FileStoreQuorumLost
        expr: |
          count by (cluster) (up{job="filestore"})
          unless count by (cluster) (filestore_ready == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No node of cluster {{ $labels.cluster }} is ready. It has lost its quorum, or Prometheus cannot reach it.'
          runbook_url: Docs/Operating/Runbooks.md#filestorequorumlost

      # A ready node must confirm the fault. Otherwise a leader that Prometheus cannot scrape would count as missing.
      - alert: FileStoreShardsWithoutLeader
        expr: |
          max by (cluster) (filestore_shards) - sum by (cluster) (filestore_shards_led) > 0
          and on (cluster) (
            (filestore_replicas_without_leader > 0 or filestore_links_open == 0)
            and on (cluster, instance) filestore_ready == 1
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} shards of cluster {{ $labels.cluster }} have no leader, so their rows are unavailable.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreshardswithoutleader

      - alert: FileStoreNodeDown
        expr: up{job="filestore"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: 'Prometheus cannot scrape {{ $labels.instance }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestorenodedown

      - alert: FileStoreNodeFailed
        expr: filestore_failed == 1
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} stopped serving after a disk fault.'
          runbook_url: Docs/Operating/Runbooks.md#filestorenodefailed

      - alert: FileStoreNodeNotReady
        expr: |
          (filestore_ready == 0 unless filestore_failed == 1)
          and on (cluster) filestore_ready == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is running but not ready, while other nodes are.'
          runbook_url: Docs/Operating/Runbooks.md#filestorenodenotready

      - alert: FileStoreNodeRestarting
        expr: resets(filestore_uptime_seconds[30m]) > 3
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes.'
          runbook_url: Docs/Operating/Runbooks.md#filestorenoderestarting

      - alert: FileStoreTargetsMissing
        expr: |
          max by (cluster) (filestore_members) > count by (cluster) (up{job="filestore"})
          or absent(up{job="filestore"})
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Some or all FileStore nodes are not among the targets of Prometheus.'
          runbook_url: Docs/Operating/Runbooks.md#filestoretargetsmissing

      - alert: FileStorePeerUnreachable
        expr: |
          filestore_links_open == 0
          and on (cluster, peer) label_replace(filestore_info, "peer", "$1", "node_id", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot connect to {{ $labels.peer }}, although both are running.'
          runbook_url: Docs/Operating/Runbooks.md#filestorepeerunreachable

      - alert: FileStoreDNSLookupsFailing
        expr: rate(filestore_dns_lookup_failures_total[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot resolve the host name of a peer.'
          runbook_url: Docs/Operating/Runbooks.md#filestorednslookupsfailing

      # Only the system shard counts, because the leaders of other shards also move for balance.
      - alert: FileStoreFrequentElections
        expr: max by (cluster) (changes(filestore_raft_term{shard="1"}[15m])) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Cluster {{ $labels.cluster }} has had at least {{ $value }} elections in 15 minutes.'
          runbook_url: Docs/Operating/Runbooks.md#filestorefrequentelections

  - name: filestore-replication
    rules:
      # The delay leaves time for `dead-after` and the automatic repair.
      - alert: FileStoreShardsUnderReplicated
        expr: sum by (cluster) (filestore_shards_under_replicated) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value }} shards of cluster {{ $labels.cluster }} have too few working replicas.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreshardsunderreplicated

      - alert: FileStoreReplicationLag
        expr: filestore_replication_lag_entries > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'A follower of {{ $labels.instance }} is {{ $value }} log entries behind.'
          runbook_url: Docs/Operating/Runbooks.md#filestorereplicationlag

      # The cause can change while the delay lasts, and would restart a `for`. The second operand therefore has the duration.
      - alert: FileStoreApplyDelayed
        expr: |
          filestore_apply_lasting_delay_seconds > 0
          and on (cluster, instance) min_over_time((max by (cluster, instance) (filestore_apply_lasting_delay_seconds))[3m:30s]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} applies committed entries {{ $value | humanizeDuration }} late. Work: {{ $labels.work }}, which waits for {{ $labels.resource }}. `fscluster status` names the table.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreapplydelayed

      - alert: FileStoreJobStuck
        expr: |
          max by (cluster) (filestore_oldest_job_id > 0)
          == max by (cluster) (filestore_oldest_job_id offset 1h)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Job {{ $value | printf "%.0f" }} of cluster {{ $labels.cluster }} has been running for over an hour.'
          runbook_url: Docs/Operating/Runbooks.md#filestorejobstuck

      - alert: FileStoreMembershipChangeStuck
        expr: max by (cluster) (filestore_membership_changing and filestore_ready == 1) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'A node has been joining or leaving cluster {{ $labels.cluster }} for over an hour.'
          runbook_url: Docs/Operating/Runbooks.md#filestoremembershipchangestuck

      # This and the next alert last until the node restarts, so that a single event is not overlooked.
      - alert: FileStoreCorruptionFound
        expr: filestore_scrub_damage_total + filestore_corrupt_replicas_total > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has found corrupt data since it started.'
          runbook_url: Docs/Operating/Runbooks.md#filestorecorruptionfound

      - alert: FileStoreReplicasDiverged
        expr: filestore_undecided_divergences_total > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} found that the replicas of a shard differ, and no majority agreed.'
          runbook_url: Docs/Operating/Runbooks.md#filestorereplicasdiverged

  - name: filestore-resources
    rules:
      - alert: FileStoreDiskFull
        expr: filestore_log_full == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} is out of disk space and rejects writes.'
          runbook_url: Docs/Operating/Runbooks.md#filestorediskfull

      - alert: FileStoreDiskNearlyFull
        expr: |
          filestore_disk_data_bytes / (filestore_disk_data_bytes + filestore_disk_available_bytes) > 0.8
          unless filestore_log_full == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The data of {{ $labels.instance }} fills {{ $value | humanizePercentage }} of its space.'
          runbook_url: Docs/Operating/Runbooks.md#filestoredisknearlyfull

      - alert: FileStoreDiskSlow
        expr: histogram_quantile(0.99, sum by (cluster, instance, le) (rate(filestore_journal_write_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The P99 of log writes on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestorediskslow

      # A full page cache is normal. This is the level at which the node itself begins to throttle large requests.
      - alert: FileStoreMemoryLow
        expr: |
          filestore_process_resident_memory_bytes > on (cluster, instance)
          filestore_memory_budget_bytes - on (cluster, instance) filestore_memory_budget_part_bytes{part="working"} / 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanize1024 }}B of memory, which is near its budget.'
          runbook_url: Docs/Operating/Runbooks.md#filestorememorylow

      - alert: FileStoreLimitExhausted
        expr: avg_over_time(filestore_limit_exhausted[5m]) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has exhausted its limit on {{ $labels.limit }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestorelimitexhausted

  - name: filestore-requests
    rules:
      # Nodes that are not ready are left out, because their responses to /readyz count as errors.
      - alert: FileStoreErrorRateHigh
        expr: |
          (sum by (cluster) (
            rate(filestore_http_responses_total{class="5xx"}[5m]) and on (cluster, instance) filestore_ready == 1
          ) > 0.1)
          / sum by (cluster) (rate(filestore_http_responses_total[5m])) > 0.05
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: 'Cluster {{ $labels.cluster }} fails {{ $value | humanizePercentage }} of its requests with a server error.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreerrorratehigh

      - alert: FileStoreOverloaded
        expr: |
          sum by (cluster, instance) (rate(filestore_http_overloaded_total[5m]))
          / sum by (cluster, instance) (rate(filestore_http_responses_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} rejects {{ $value | humanizePercentage }} of its requests with 429.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreoverloaded

      # Scans and batches are left out, because their latency depends on their size.
      - alert: FileStoreLatencyHigh
        expr: |
          histogram_quantile(0.99, sum by (cluster, kind, le) (rate(filestore_http_request_seconds_bucket{kind=~"read|write"}[5m]))) > 0.5
          and sum by (cluster, kind) (rate(filestore_http_request_seconds_count[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The P99 of {{ $labels.kind }}s in cluster {{ $labels.cluster }} is {{ $value | humanizeDuration }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestorelatencyhigh

      - alert: FileStoreExpiryFailing
        expr: filestore_sql_expiry_failing_tables > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Expired rows of {{ $value }} tables in cluster {{ $labels.cluster }} cannot be deleted.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreexpiryfailing

      - alert: FileStoreClockWrong
        expr: filestore_clock_difference_seconds > 10
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from the time of cluster {{ $labels.cluster }} by {{ $value | humanizeDuration }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreclockwrong

      - alert: FileStoreTrapContained
        expr: increase(filestore_sql_contained_traps_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A bug has ended an SQL session on {{ $labels.instance }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestoretrapcontained

      - alert: FileStoreTrapLimitReached
        expr: filestore_sql_trap_refused_owners > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} refuses a role or a background task until it is restarted.'
          runbook_url: Docs/Operating/Runbooks.md#filestoretraplimitreached

  - name: filestore-certificates
    rules:
      # Automatic renewal usually happens with 30 days left. Lower both thresholds for lifetimes below 90 days.
      - alert: FileStoreCertificateExpiresSoon
        expr: filestore_certificate_expiry_timestamp_seconds - time() < 21 * 86400 >= 7 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          runbook_url: Docs/Operating/Runbooks.md#filestorecertificateexpiressoon

      - alert: FileStoreCertificateExpiryImminent
        expr: filestore_certificate_expiry_timestamp_seconds - time() < 7 * 86400
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within a week, or has expired.'
          runbook_url: Docs/Operating/Runbooks.md#filestorecertificateexpiryimminent

      - alert: FileStoreCertificateReloadFailed
        expr: increase(filestore_certificate_reload_failures_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} rejected its changed certificate files, and may not be able to restart.'
          runbook_url: Docs/Operating/Runbooks.md#filestorecertificatereloadfailed

  - name: filestore-backups
    rules:
      # The nodes do not report these series. The first is from `fscluster backup create --metrics-file`, and the second from
      # kube-state-metrics. The threshold suits hourly backups.
      - alert: FileStoreBackupTooOld
        expr: >-
          time() - (fscluster_backup_newest_timestamp_seconds
          or kube_cronjob_status_last_successful_time{cronjob="filestore-backup"}) > 3 * 3600
          or max without (instance) (filestore_backup_age_seconds{kind="backup"}) > 3 * 3600
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: 'The newest backup is {{ $value | humanizeDuration }} old.'
          runbook_url: Docs/Operating/Runbooks.md#filestorebackuptooold

      - alert: FileStoreBackupDamaged
        expr: max without (instance) (filestore_backups_failed{kind=~"verification|rehearsal"}) > 0
        labels: {severity: critical}
        annotations:
          summary: 'The last {{ $labels.kind }} of the backups has failed.'
          runbook_url: Docs/Operating/Runbooks.md#filestorebackupdamaged

      - alert: FileStoreBackupNotVerified
        expr: >-
          max without (instance, kind) (filestore_backup_age_seconds{kind="verification"}) > 3 * 86400
          or max without (instance) (filestore_backups_unverified) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'No backup of the last three days is known to be good.'
          runbook_url: Docs/Operating/Runbooks.md#filestorebackupnotverified

      # Only the leader of the system shard reports lost consumers, so these rules drop the label `instance`.
      - alert: FileStoreBackupGap
        expr: max without (instance) (filestore_lost_consumers{kind="backup"}) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Changes were discarded before they were backed up. A full backup is needed.'
          runbook_url: Docs/Operating/Runbooks.md#filestorebackupgap

  - name: filestore-slots
    rules:
      - alert: FileStoreReplicationSlotLost
        expr: max without (instance) (filestore_lost_consumers{kind="slot"}) > 0
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} replication slots are lost, and their consumers get no changes.'
          runbook_url: Docs/Operating/Runbooks.md#filestorereplicationslotlost

  - name: filestore-datacenters
    rules:
      - alert: FileStoreStandbyLagging
        expr: max by (cluster) (filestore_replication_lag_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The standby {{ $labels.cluster }} is {{ $value | humanizeDuration }} behind its primary.'
          runbook_url: Docs/Operating/Runbooks.md#filestorestandbylagging

      - alert: FileStoreLinkFailing
        expr: max by (cluster) (filestore_replication_failing) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The link from {{ $labels.cluster }} to the other datacenter does not work.'
          runbook_url: Docs/Operating/Runbooks.md#filestorelinkfailing

      - alert: FileStorePrimaryFenced
        expr: max by (cluster) (filestore_replication_fenced) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.cluster }} accepts no writes, and is not a standby either.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreprimaryfenced

      - alert: FileStoreFailoverDegraded
        expr: max by (cluster) (filestore_failover_degraded) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Automatic failover of {{ $labels.cluster }} would not survive the loss of a further site.'
          runbook_url: Docs/Operating/Runbooks.md#filestorefailoverdegraded

      - alert: FileStoreLeaseMissing
        expr: max by (cluster) (filestore_failover_lease_missing) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Nodes of the primary {{ $labels.cluster }} have no lease, and reject reads and writes.'
          runbook_url: Docs/Operating/Runbooks.md#filestoreleasemissing
