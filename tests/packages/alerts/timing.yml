# What tests/cluster/tests/alerts cannot cover without Prometheus: waiting periods, and rules that compare values over time.
rule_files:
  - ../../../deploy/observability/alerts.yml
tests:
  - name: a restart is not an outage, but a node that stays down is
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_node_up{cluster="c", node="restarted"}', values: 1 0 1 1}
      - {series: 'phoenixmldb_node_up{cluster="c", node="failed"}', values: 1 0 0 0}
    promql_expr_test:
      - expr: &down count by (node) (ALERTS{alertname="PhoenixmlDbNodeDown", alertstate="firing"})
        eval_time: 1m
        exp_samples: []
      - expr: *down
        eval_time: 2m
        exp_samples: [{labels: '{node="failed"}', value: 1}]

  - name: re-replication has fifteen minutes
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_shards{cluster="c", state="under-replicated"}', values: 4+0x20}
    promql_expr_test:
      - expr: &under count(ALERTS{alertname="PhoenixmlDbShardsUnderReplicated", alertstate="firing"})
        eval_time: 14m
        exp_samples: []
      - expr: *under
        eval_time: 15m
        exp_samples: [{labels: '{}', value: 1}]

  - name: only repeated elections are unstable
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_raft_elections_won_total{cluster="c", group="started"}', values: 0 1 3+0x20}
      - {series: 'phoenixmldb_raft_elections_won_total{cluster="c", group="flapping"}', values: 0+1x20}
    promql_expr_test:
      - expr: count by (group) (ALERTS{alertname="PhoenixmlDbLeadersUnstable", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{group="flapping"}', value: 1}]

  - name: a disk is slow when its p99 sync latency stays above half a second
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="fast", le="0.1"}', values: 0+999x20}
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="fast", le="1"}', values: 0+1000x20}
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="fast", le="+Inf"}', values: 0+1000x20}
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="slow", le="0.1"}', values: 0+900x20}
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="slow", le="1"}', values: 0+1000x20}
      - {series: 'phoenixmldb_wal_fsync_seconds_bucket{cluster="c", instance="slow", le="+Inf"}', values: 0+1000x20}
    promql_expr_test:
      - expr: &slow count by (instance) (ALERTS{alertname="PhoenixmlDbDiskSlow", alertstate="firing"})
        eval_time: 9m
        exp_samples: []
      - expr: *slow
        eval_time: 12m
        exp_samples: [{labels: '{instance="slow"}', value: 1}]

  - name: a burst of rejections is not overload
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_admission_rejected_total{cluster="c", instance="burst"}', values: 0 0 9000+0x20}
      - {series: 'phoenixmldb_admission_rejected_total{cluster="c", instance="busy"}', values: 0+60x20}
      - {series: 'phoenixmldb_memory_canceled_total{cluster="c", instance="burst"}', values: 0+0x20}
      - {series: 'phoenixmldb_memory_canceled_total{cluster="c", instance="busy"}', values: 0+0x20}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="PhoenixmlDbOverloaded", alertstate="firing"})
        eval_time: 7m
        exp_samples: [{labels: '{instance="busy"}', value: 1}]

  - name: a standby may lag briefly, and one that has stopped is a single alert
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_standby_lag_seconds{cluster="burst", role="standby"}', values: 1 100 100 1+0x10}
      - {series: 'phoenixmldb_standby_state{cluster="burst", role="standby", state="following"}', values: 1+0x10}
      - {series: 'phoenixmldb_standby_lag_seconds{cluster="cut-off", role="standby"}', values: 40+60x10}
      - {series: 'phoenixmldb_standby_state{cluster="cut-off", role="standby", state="following"}', values: 1+0x10}
      - {series: 'phoenixmldb_standby_lag_seconds{cluster="stopped", role="primary"}', values: 90000+60x10}
      - {series: 'phoenixmldb_standby_state{cluster="stopped", role="primary", state="stopped"}', values: 1+0x10}
    promql_expr_test:
      - expr: &standby count by (alertname, cluster) (ALERTS{alertname=~"PhoenixmlDbStandby.*", alertstate="firing"})
        eval_time: 2m
        exp_samples: []
      - expr: *standby
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="PhoenixmlDbStandbyBehind", cluster="cut-off"}', value: 1}
          - {labels: '{alertname="PhoenixmlDbStandbyStopped", cluster="stopped"}', value: 1}

  - name: a standby needs no backups of its own
    interval: 1m
    input_series:
      - {series: 'phoenixmldb_time_without_backup_seconds{cluster="east"}', values: 100000+60x10}
      - {series: 'phoenixmldb_standby_state{cluster="east", role="primary", state="following"}', values: 1+0x10}
      - {series: 'phoenixmldb_time_without_backup_seconds{cluster="west"}', values: 100000+60x10}
      - {series: 'phoenixmldb_standby_state{cluster="west", role="standby", state="following"}', values: 1+0x10}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="PhoenixmlDbBackupOld", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{cluster="east"}', value: 1}]
