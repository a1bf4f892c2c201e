# Tests of the rules for Redis: promtool test rules alerts_redis_test.yaml
# They cover hours, so their interval is longer than that of alerts_test.yaml.
rule_files: [alerts.yaml]
evaluation_interval: 1m
tests:
  - name: a team without Redis
    interval: 1m
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x10"}
    promql_expr_test:
      - {eval_time: 10m, expr: 'count_over_time(ALERTS{alertname=~"DoozerRedis.*"}[10m])'}

  - name: a healthy Redis group, and an agent with a stale view
    interval: 1m
    input_series:
      - {series: 'up{job="doozer-redis",instance="a"}', values: "1x70"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="a",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_can_fail_over{job="doozer-redis",instance="a",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_paused{job="doozer-redis",instance="a",group="g"}', values: "0x70"}
      - {series: 'doozer_redis_history_losses{job="doozer-redis",instance="a",group="g"}', values: "2x70"}
      - {series: 'doozer_redis_epoch{job="doozer-redis",instance="a",group="g"}', values: "9x70"}
      - {series: 'doozer_redis_node_alive{job="doozer-redis",instance="a",group="g",node="a"}', values: "1x70"}
      - {series: 'doozer_redis_node_link_up{job="doozer-redis",instance="a",group="g",node="b"}', values: "1x70"}
      - {series: 'doozer_redis_node_warning{job="doozer-redis",instance="a",group="g",node="a"}', values: "0x70"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="b",group="g"}', values: "0x70"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="b",group="g"}', values: "0x70"}
      - {series: 'doozer_redis_can_fail_over{job="doozer-redis",instance="b",group="g"}', values: "0x70"}
      - {series: 'doozer_redis_paused{job="doozer-redis",instance="b",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_node_alive{job="doozer-redis",instance="b",group="g",node="c"}', values: "0x70"}
      - {series: 'doozer_redis_node_link_up{job="doozer-redis",instance="b",group="g",node="b"}', values: "0x70"}
      - {series: 'doozer_redis_node_warning{job="doozer-redis",instance="b",group="g",node="a"}', values: "1x70"}
    promql_expr_test:
      - {eval_time: 70m, expr: 'count_over_time(ALERTS{alertname=~"DoozerRedis.*"}[70m])'}

  - name: a Redis group loses its master, then doozer, then its agents
    interval: 1m
    input_series:
      - {series: 'up{job="doozer-redis",instance="a"}', values: "1x5 0x64"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x3 0 0 stale"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="a",group="g"}', values: "1 1 0 0 stale"}
    alert_rule_test:
      - {eval_time: 1m, alertname: DoozerRedisNoMaster}
      - eval_time: 3m
        alertname: DoozerRedisNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g has no master that is known to accept writes"}
      - eval_time: 5m
        alertname: DoozerRedisNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g has no master that is known to accept writes"}
      - eval_time: 8m
        alertname: DoozerRedisNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g has no master that is known to accept writes"}
      - eval_time: 70m
        alertname: DoozerRedisNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer-redis}
            exp_annotations: {summary: "Redis (all groups) has no master that is known to accept writes"}
      - eval_time: 8m
        alertname: DoozerRedisNotScraped
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, instance: a}
            exp_annotations: {summary: "The Redis agent a is not scraped"}

  - name: one of two Redis groups loses all agents
    interval: 1m
    input_series:
      - {series: 'up{job="doozer-redis",instance="a"}', values: "1x10"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x10"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="a",group="g"}', values: "1x10"}
      - {series: 'up{job="doozer-redis",instance="b"}', values: "1 1 0x8"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="b",group="h"}', values: "1 1 stale"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="b",group="h"}', values: "1 1 stale"}
    alert_rule_test:
      - eval_time: 10m
        alertname: DoozerRedisNoMaster
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer-redis, group: h}
            exp_annotations: {summary: "Redis h has no master that is known to accept writes"}

  - name: Redis servers with problems
    interval: 1m
    input_series:
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x10"}
      - {series: 'doozer_redis_node_alive{job="doozer-redis",instance="a",group="g",node="b"}', values: "0x10"}
      - {series: 'doozer_redis_node_link_up{job="doozer-redis",instance="a",group="g",node="c"}', values: "0x10"}
      - {series: 'doozer_redis_node_role{job="doozer-redis",instance="a",group="g",node="d",role="down"}', values: "1x10"}
      - {series: 'doozer_redis_node_warning{job="doozer-redis",instance="a",group="g",node="e"}', values: "1x10"}
      - {series: 'doozer_redis_group_warning{job="doozer-redis",instance="a",group="g"}', values: "1x10"}
      - {series: 'doozer_redis_can_fail_over{job="doozer-redis",instance="a",group="g"}', values: "0x10"}
      - {series: 'doozer_redis_paused{job="doozer-redis",instance="a",group="g"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerRedisAgentDown
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g, node: b}
            exp_annotations: {summary: "Redis g: the agent of b is gone"}
      - {eval_time: 4m, alertname: DoozerRedisReplicaLost}
      - eval_time: 6m
        alertname: DoozerRedisReplicaLost
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g, node: c}
            exp_annotations: {summary: "Redis g: c does not replicate"}
          - exp_labels: {severity: warning, job: doozer-redis, group: g, node: d}
            exp_annotations: {summary: "Redis g: d does not replicate"}
      - eval_time: 6m
        alertname: DoozerRedisWarning
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g, node: e}
            exp_annotations: {summary: "Redis g: e has a note in 'doozer redis status'"}
          - exp_labels: {severity: warning, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g: the group has a note in 'doozer redis status'"}
      - eval_time: 6m
        alertname: DoozerRedisNoFailover
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g: no replica would take over"}

  - name: a forgotten pause
    interval: 1m
    input_series:
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_paused{job="doozer-redis",instance="a",group="g"}', values: "1x70"}
      - {series: 'doozer_redis_can_fail_over{job="doozer-redis",instance="a",group="g"}', values: "0x70"}
    alert_rule_test:
      - {eval_time: 50m, alertname: DoozerRedisPaused}
      - {eval_time: 50m, alertname: DoozerRedisNoFailover}
      - eval_time: 61m
        alertname: DoozerRedisPaused
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g: failover is still paused"}

  - name: a Redis agent restarts long after a loss
    interval: 1m
    input_series:
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1 0 1 1"}
      - {series: 'doozer_redis_history_losses{job="doozer-redis",instance="a",group="g"}', values: "1 0 1 1"}
    alert_rule_test:
      - {eval_time: 3m, alertname: DoozerRedisLostWrites}

  - name: lost Redis writes
    interval: 1m
    input_series:
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="a",group="g"}', values: "1x75"}
      - {series: 'doozer_redis_history_losses{job="doozer-redis",instance="a",group="g"}', values: "1x4 2x70"}
    alert_rule_test:
      - {eval_time: 4m, alertname: DoozerRedisLostWrites}
      - eval_time: 6m
        alertname: DoozerRedisLostWrites
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g may have lost writes: see 'doozer redis history'. Read the saved files first, and never replay them into a job queue"}
      - {eval_time: 70m, alertname: DoozerRedisLostWrites}

  - name: nine Redis failovers in 45 minutes
    interval: 5m
    input_series:
      - {series: 'doozer_redis_epoch{job="doozer-redis",instance="a",group="g"}', values: "10+30x9"}
    alert_rule_test:
      - {eval_time: 16m, alertname: DoozerRedisFailovers}
      - eval_time: 46m
        alertname: DoozerRedisFailovers
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-redis, group: g}
            exp_annotations: {summary: "Redis g had 9 failovers or switches in an hour: see 'doozer redis history'"}

  - name: two slow Redis failovers
    interval: 1m
    input_series:
      - {series: 'doozer_redis_epoch{job="doozer-redis",instance="a",group="g"}', values: "10+1x6"}
      - {series: 'doozer_redis_has_master{job="doozer-redis",instance="a",group="g"}', values: "1 0 0 1 0 0 1"}
    alert_rule_test:
      - {eval_time: 7m, alertname: DoozerRedisFailovers}
