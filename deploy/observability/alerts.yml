# Prometheus alerting rules for a PhoenixmlDb cluster. See docs/operate/monitoring.md for setup.
#
# Every node reports on the whole cluster, and a partitioned node reports other nodes as down and shards as unavailable.
# Rules on those metrics therefore use the most favourable report: `max` for healthy states and `min` for faults. The
# other rules use the worst report.
#
# Every rule waits at least a minute (`for`), which is longer than cluster startup, an election or a restart. The
# comment above each rule explains its thresholds.
groups:
  - name: phoenixmldb
    rules:
      # One minute allows Prometheus and the nodes to start at the same time. `up` detects each cluster separately;
      # `absent` covers a configuration that has no targets or uses another job name.
      - alert: PhoenixmlDbNoAnswer
        expr: >-
          max by (cluster) (up{job="phoenixmldb"}) == 0
          or (absent(phoenixmldb_build_info) unless on () up{job="phoenixmldb"})
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'no node is responding'
          description: 'No node of this cluster has responded to Prometheus for a minute. The nodes are down or their client ports are unreachable. Run `phoenixmldb-cluster status`, and start the nodes if it also gets no response.'

      # One minute covers a restart, including each step of a rolling upgrade, and leaves time to restart the node
      # before re-replication begins at 5 minutes. Joining nodes are excluded because they have not been up yet.
      - alert: PhoenixmlDbNodeDown
        expr: >-
          max by (cluster, node) (phoenixmldb_node_up) == 0
          unless on (cluster, node) phoenixmldb_node_state{state="joining"} == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.node }} is down'
          description: '{{ $labels.node }} has sent no heartbeat for a minute, and its shards have failed over. Run `phoenixmldb-cluster status` for a possible cause, then restart the node. It catches up automatically.'

      # One minute is ample: a leader election takes less than a second.
      - alert: PhoenixmlDbNoControlLeader
        expr: max by (cluster) (phoenixmldb_cluster_has_leader) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'the control group has no leader'
          description: 'A majority of the controllers are down or partitioned. Shards with a quorum still serve documents, but containers cannot be created and lost replicas are not replaced. Run `phoenixmldb-cluster status` and start the missing controllers.'

      # A single unavailable shard blocks some writes. One minute is ample: a leader election takes less than a second.
      - alert: PhoenixmlDbShardsUnavailable
        expr: min by (cluster) (phoenixmldb_shards{state="unavailable"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'shards without a quorum: {{ $value }}'
          description: 'A majority of the replicas of these shards are unreachable, so their documents are read-only. Run `phoenixmldb-cluster shards` and start the nodes that hold the missing replicas.'

      # 15 minutes allows for re-replication, which begins 5 minutes after a node fails.
      - alert: PhoenixmlDbShardsUnderReplicated
        expr: min by (cluster) (phoenixmldb_shards{state="under-replicated"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'under-replicated shards: {{ $value }}'
          description: 'Missing replicas have not been replaced for 15 minutes, and one more failure could make these shards read-only. Run `phoenixmldb-cluster status`. Start the missing node, or add one with `phoenixmldb-cluster join`.'

      # Any inconsistency is serious. One minute only covers a failed scrape.
      - alert: PhoenixmlDbShardsInconsistent
        expr: max by (cluster) (phoenixmldb_shards{state="inconsistent"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'shards with inconsistent replicas: {{ $value }}'
          description: 'The last consistency check found replicas with different content. Leave all disks unchanged, and run `phoenixmldb-cluster check --shards` to find the replica that differs.'

      # Any finding is serious, and lasts until the node is repaired or rebuilt. One minute only covers a failed scrape.
      - alert: PhoenixmlDbNodeCorrupt
        expr: max by (cluster, node) (phoenixmldb_node_corrupt) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: '{{ $labels.node }} has found corrupt data on its disk'
          description: 'The node can stop at any time. Run `phoenixmldb-cluster status` to see whether the scrub is repairing it. If not, stop {{ $labels.node }}, check its disk, start it with an empty data directory, and run `phoenixmldb-cluster rebuild-node` for it.'

      # A small node is repaired before the previous alert fires. This one lasts for a day. One minute covers a failed scrape.
      - alert: PhoenixmlDbNodeRepaired
        expr: max by (cluster) (phoenixmldb_problems{kind="scrub"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: 'the scrub has replaced corrupt data on a node'
          description: 'No data was lost, but the hardware may be failing. Run `phoenixmldb-cluster status` for the node, and check its disk and memory.'

      # 30 seconds is ample: a node polls the control leader twice a second and finds a new leader within a few seconds.
      - alert: PhoenixmlDbNodeCutOff
        expr: >-
          phoenixmldb_cluster_view_age_seconds > 30
          and on (cluster) max by (cluster) (phoenixmldb_cluster_has_leader) == 1
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is partitioned from the cluster'
          description: 'Prometheus can reach {{ $labels.instance }}, but the node cannot reach the control leader. Its clients may get errors or stale results. Run `phoenixmldb-cluster status --verbose` and check the network between the nodes.'

      # `status` reports a node as lagging at 10 seconds. A busy node can lag briefly, but not for 5 minutes.
      - alert: PhoenixmlDbCopiesBehind
        expr: max by (cluster, node) (phoenixmldb_node_behind_seconds) > 10
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'replicas on {{ $labels.node }} are lagging'
          description: 'Lagging replicas do not count towards a quorum, so another node failure could block writes. Run `phoenixmldb-cluster status --verbose` and check the disk and load on {{ $labels.node }}.'

      # The thresholds match `status`: less than 10% and less than 10 GB free. On a large disk, 10% can last for months.
      - alert: PhoenixmlDbDiskFilling
        expr: >-
          min by (cluster, node) (phoenixmldb_node_disk_free_bytes) < 10e9
          and min by (cluster, node) (phoenixmldb_node_disk_free_bytes
          / (phoenixmldb_node_disk_free_bytes + phoenixmldb_node_disk_used_bytes)) < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the disk on {{ $labels.node }} is filling up'
          description: '{{ $value | humanize1024 }}B is free. A node with a full disk cannot accept writes. Run `phoenixmldb-cluster status`, then free up space or enlarge the disk.'

      # The threshold matches `status`; NTP keeps clocks within milliseconds. 5 minutes allows a new machine to
      # synchronise.
      - alert: PhoenixmlDbClockOff
        expr: max by (cluster, node) (abs(phoenixmldb_node_clock_offset_seconds)) > 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'clock skew on {{ $labels.node }}'
          description: 'The clock differs from most other nodes by {{ $value | humanizeDuration }}, so the node uses their time instead. Run `phoenixmldb-cluster status` and synchronise the clock on {{ $labels.node }} with NTP.'

      # 5 minutes is ample: a membership change or a failover of the timestamp oracle takes seconds.
      - alert: PhoenixmlDbNeedsAttention
        expr: max by (cluster, kind) (phoenixmldb_problems{kind=~"members|timestamps|network|process"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'the cluster reports a problem with {{ $labels.kind }}'
          description: 'A failure has blocked writes or could block them. Run `phoenixmldb-cluster status` for the affected nodes and the next step.'

      # Recovery resolves abandoned transactions within seconds. After 5 minutes it is blocked.
      - alert: PhoenixmlDbTransactionsInDoubt
        expr: sum by (cluster) (phoenixmldb_txn_in_doubt) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'transactions in doubt: {{ $value }}'
          description: 'Their documents remain locked, probably because a shard has no quorum. Run `phoenixmldb-cluster txn list` to list the transactions and `phoenixmldb-cluster shards` to find unavailable shards.'

      # Startup takes one election, and one or two more until the preferred replica leads. More than 5 in 15 minutes is
      # abnormal.
      - alert: PhoenixmlDbLeadersUnstable
        expr: sum by (cluster, group) (increase(phoenixmldb_raft_elections_won_total[15m])) > 5
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'frequent leader changes in {{ $labels.group }}'
          description: 'Writes pause during each election. The usual causes are overloaded machines and a slow network. Run `phoenixmldb-cluster events` to see which nodes are losing leadership.'

      # A write waits for syncs on two nodes, so 0.5 s per sync means up to 1 s per write. Healthy disks take
      # milliseconds.
      - alert: PhoenixmlDbDiskSlow
        expr: >-
          histogram_quantile(0.99, sum by (cluster, instance, le) (rate(phoenixmldb_wal_fsync_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'the disk on {{ $labels.instance }} is slow'
          description: 'The p99 sync latency is {{ $value | humanizeDuration }}, which delays writes. Run `phoenixmldb-cluster status --verbose` to see the load, and check for other processes using the disk.'

      # Clients retry a rejected request, so a burst is harmless. One rejection in ten seconds, for longer than a burst
      # stays in the rate, means that the node lacks capacity.
      - alert: PhoenixmlDbOverloaded
        expr: rate(phoenixmldb_admission_rejected_total[2m]) + rate(phoenixmldb_memory_canceled_total[2m]) > 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is overloaded'
          description: 'It rejects {{ $value | humanize }} requests per second with OVERLOADED. Run `phoenixmldb-cluster queries --top` to find the most expensive queries, then tune them or add nodes.'

      # One large query causes pressure for seconds. Five minutes means that the workload does not fit.
      - alert: PhoenixmlDbMemoryPressure
        expr: phoenixmldb_memory_pressure > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: '{{ $labels.instance }} is short of memory'
          description: 'The node holds back new work, and may cancel its largest requests. Run `phoenixmldb-cluster queries --top --sort=memory` to find them, or give the node more memory.'

      # 26 hours allows for a nightly backup of varying duration. Backups are taken on the primary, not on its standby.
      - alert: PhoenixmlDbBackupOld
        expr: >-
          min by (cluster) (phoenixmldb_time_without_backup_seconds) > 93600
          unless on (cluster) phoenixmldb_standby_state{role="standby"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'no backup has been taken for {{ $value | humanizeDuration }}'
          description: 'The nightly backup is missing. Check the log of the backup job, and see `phoenixmldb-cluster backup --help`.'

      # 90 seconds matches `status`: a new control leader of the primary can report a lag of a minute until the standby
      # calls. Two minutes cover a restart or a burst of writes. Both clusters report the lag, because either may be lost.
      - alert: PhoenixmlDbStandbyBehind
        expr: >-
          max by (cluster) (phoenixmldb_standby_lag_seconds) > 90
          unless on (cluster) phoenixmldb_standby_state{state=~"stopped|deposed|diverged"} == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: 'the standby is {{ $value | humanizeDuration }} behind'
          description: 'A promotion would lose the writes of that period. Run `phoenixmldb-cluster standby status` on the standby for the reason, and check both clusters and the link between them.'

      # These states last until an operator acts. 5 minutes allows for a failback that is under way.
      - alert: PhoenixmlDbStandbyStopped
        expr: max by (cluster, state) (phoenixmldb_standby_state{state=~"stopped|deposed|diverged"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'replication to the standby has ended: {{ $labels.state }}'
          description: 'New writes exist at one site only. Run `phoenixmldb-cluster standby status`, which names the command that resumes replication.'

      # Shards keep versions for 20 minutes anyway. 6 hours is the limit of the packaged backup jobs.
      - alert: PhoenixmlDbSnapshotPinned
        expr: max by (cluster) (phoenixmldb_pinned_snapshot_age_seconds) > 1200
        for: 360m
        labels:
          severity: warning
        annotations:
          summary: 'a snapshot from {{ $value | humanizeDuration }} ago is pinned'
          description: 'Replaced and deleted versions keep their disk space while a backup runs. Run `phoenixmldb-cluster ops ls` to see who has started it.'

      # 20 days matches the warning in the server log; 0 means that there is no certificate. 15 minutes allows a joining
      # node to replace its first certificate, which is valid for one day.
      - alert: PhoenixmlDbCertificateExpiring
        expr: (phoenixmldb_certificate_end_timestamp_seconds > 0) - time() < 20 * 86400
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'the {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 20 days or has expired'
          description: 'TLS connections fail once it has expired. For a given certificate, replace the files named by --tls-cert and --tls-key. A cluster certificate is renewed automatically, so run `phoenixmldb-cluster status` and check that the node can reach the control leader.'
