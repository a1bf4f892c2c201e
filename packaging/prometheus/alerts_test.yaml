# Tests of the alert rules: promtool test rules alerts_test.yaml
rule_files: [alerts.yaml]
evaluation_interval: 10s
tests:
  - name: all nodes of a cluster go down
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x6 0x400"}
      - {series: 'up{job="doozer",instance="b"}', values: "1x6 0x400"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x6 stale"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x6 stale"}
      - {series: 'doozer_is_leader{job="doozer",instance="a"}', values: "1x6 stale"}
      - {series: 'doozer_is_leader{job="doozer",instance="b"}', values: "0x6 stale"}
    alert_rule_test:
      - {eval_time: 1m, alertname: DoozerNoLeader}
      - eval_time: 2m
        alertname: DoozerNoLeader
        exp_alerts: &down
          - exp_labels: {severity: critical, cluster_id: c1, history: h1}
            exp_annotations: {summary: "No leader, so writes fail. Nodes: a b"}
      - {eval_time: 60m, alertname: DoozerNoLeader, exp_alerts: *down}

  - name: all nodes have been down since before Prometheus started
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "0x12"}
      - {series: 'up{job="doozer",instance="b"}', values: "0x12"}
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer}
            exp_annotations: {summary: "No leader, so writes fail. Nodes: all of job doozer"}
      - eval_time: 2m
        alertname: DoozerNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a}
            exp_annotations: {summary: "a is not scraped: a cluster of three may stop if it loses another node"}
          - exp_labels: {severity: warning, job: doozer, instance: b}
            exp_annotations: {summary: "b is not scraped: a cluster of three may stop if it loses another node"}

  - name: one cluster has a leader, and another one with the same first members has none
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x12"}
      - {series: 'up{job="doozer",instance="x"}', values: "1x12"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x12"}
      - {series: 'doozer_history_info{job="doozer",instance="x",cluster_id="c2",history="h1"}', values: "1x12"}
      - {series: 'doozer_is_leader{job="doozer",instance="a"}', values: "1x12"}
      - {series: 'doozer_is_leader{job="doozer",instance="x"}', values: "0x12"}
      - {series: 'doozer_index_committed{job="doozer",instance="a"}', values: "50000x12"}
      - {series: 'doozer_index_committed{job="doozer",instance="x"}', values: "10x12"}
      - {series: 'doozer_index_applied{job="doozer",instance="a"}', values: "50000x12"}
      - {series: 'doozer_index_applied{job="doozer",instance="x"}', values: "10x12"}
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: c2, history: h1}
            exp_annotations: {summary: "No leader, so writes fail. Nodes: x"}
      # The two clusters have different logs and different data.
      - {eval_time: 2m, alertname: DoozerBehind}
      - {eval_time: 2m, alertname: DoozerTwoHistories}

  - name: a new cluster waits for its first members, and a node joins another cluster
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x12"}
      - {series: 'up{job="doozer",instance="b"}', values: "1x12"}
      - {series: 'up{job="doozer",instance="x"}', values: "1x12"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x12"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="",history="h1"}', values: "1x12"}
      - {series: 'doozer_history_info{job="doozer",instance="x",cluster_id="",history="h2"}', values: "1x12"}
      - {series: 'doozer_is_leader{job="doozer",instance="a"}', values: "1x12"}
      - {series: 'doozer_is_leader{job="doozer",instance="b"}', values: "0x12"}
      - {series: 'doozer_is_leader{job="doozer",instance="x"}', values: "0x12"}
      - {series: 'doozer_leader_age_seconds{job="doozer",instance="a"}', values: "0x12"}
      - {series: 'doozer_leader_age_seconds{job="doozer",instance="b"}', values: "0.1x12"}
      - {series: 'doozer_leader_age_seconds{job="doozer",instance="x"}', values: "10+10x12"}
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, history: h2}
            exp_annotations: {summary: "No leader, so writes fail. Nodes: x"}
      - {eval_time: 2m, alertname: DoozerTwoHistories}

  - name: a restored node serves beside a node with the old data, which then exits
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x30"}
      - {series: 'up{job="doozer",instance="b"}', values: "1x30"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x3 stale"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h2"}', values: "_x4 1x26"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x15 stale"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h2"}', values: "_x16 1x14"}
      - {series: 'doozer_is_leader{job="doozer",instance="a"}', values: "1x30"}
      - {series: 'doozer_is_leader{job="doozer",instance="b"}', values: "1x15 0x15"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerTwoHistories
        exp_alerts:
          - exp_labels: {severity: critical, cluster_id: c1}
            exp_annotations: {summary: "Nodes of cluster c1 serve different data, because not all of them were restored: a is on timeline h2; b is on timeline h1;"}
      - {eval_time: 4m, alertname: DoozerTwoHistories}
      # Nobody has the old history any more, so it needs no leader.
      - {eval_time: 4m, alertname: DoozerNoLeader}

  - name: nothing is scraped
    interval: 10s
    input_series:
      - {series: 'up{job="other",instance="a"}', values: "1x60"}
    alert_rule_test:
      - eval_time: 6m
        alertname: DoozerNotScraped
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer}
            exp_annotations: {summary: 'Prometheus has no target with the label job="doozer": all nodes are gone, or the job has another name'}

  - name: a node can't keep up
    interval: 10s
    input_series:
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x30"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x30"}
      - {series: 'doozer_index_committed{job="doozer",instance="a"}', values: "50000x30"}
      - {series: 'doozer_index_committed{job="doozer",instance="b"}', values: "30000x30"}
      - {series: 'doozer_index_applied{job="doozer",instance="a"}', values: "50000x30"}
      - {series: 'doozer_index_applied{job="doozer",instance="b"}', values: "30000x30"}
    alert_rule_test:
      - eval_time: 3m
        alertname: DoozerBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: b, cluster_id: c1, history: h1}
            exp_annotations: {summary: "b is lagging by 20000 entries"}

  - name: a clock differs from the others, and a change has a time in the future
    interval: 10s
    input_series:
      - {series: 'doozer_clock_offset_seconds{job="doozer",instance="a"}', values: "0.1x12"}
      - {series: 'doozer_clock_offset_seconds{job="doozer",instance="b"}', values: "-7200x12"}
      - {series: 'doozer_time_ahead_seconds{job="doozer",instance="a"}', values: "0x12"}
      - {series: 'doozer_time_ahead_seconds{job="doozer",instance="c"}', values: "3600x12"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerClockWrong
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: b}
            exp_annotations: {summary: "b: the node's clock differs by 2h 0m 0s from a majority's: synchronize the clocks with NTP"}
      - eval_time: 2m
        alertname: DoozerTimeInFuture
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: c}
            exp_annotations: {summary: "c: the last change has a time 1h 0m 0s in the future: set the node's clock, or name revs instead of times until then"}

  - name: certificates of a day and of a year
    interval: 10s
    input_series:
      - {series: 'doozer_certificate_expiry_seconds{job="doozer",instance="new"}', values: "80000x6"}
      - {series: 'doozer_certificate_overdue{job="doozer",instance="new"}', values: "0x6"}
      - {series: 'doozer_certificate_expiry_seconds{job="doozer",instance="old"}', values: "7200x6"}
      - {series: 'doozer_certificate_overdue{job="doozer",instance="old"}', values: "1x6"}
      - {series: 'doozer_certificate_expiry_seconds{job="doozer",instance="year"}', values: "2000000x6"}
      - {series: 'doozer_certificate_overdue{job="doozer",instance="year"}', values: "1x6"}
    alert_rule_test:
      - eval_time: 1m
        alertname: DoozerCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: old}
            exp_annotations: {summary: "old: the node's certificate chain expires in 2h 0m 0s: see 'doozer status'"}

  - name: the disk of a node becomes full
    interval: 10s
    input_series:
      - {series: 'doozer_disk_free_bytes{job="doozer",instance="a"}', values: "104857600x12"}
      - {series: 'doozer_disk_reserve_bytes{job="doozer",instance="a"}', values: "402653184x12"}
      - {series: 'doozer_disk_free_bytes{job="doozer",instance="b"}', values: "1073741824x12"}
      - {series: 'doozer_disk_reserve_bytes{job="doozer",instance="b"}', values: "402653184x12"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerDiskFull
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a}
            exp_annotations: {summary: "a has 100MiB of free disk space and will exit when the disk is full"}

  - name: heartbeats pass, but entries don't
    interval: 10s
    input_series:
      - {series: 'doozer_leader_age_seconds{job="doozer",instance="a"}', values: "0x12"}
      - {series: 'doozer_unconfirmed_seconds{job="doozer",instance="a"}', values: "0x12"}
      - {series: 'doozer_warning{job="doozer",instance="a",kind="commit"}', values: "1x12"}
      - {series: 'doozer_leader_age_seconds{job="doozer",instance="b"}', values: "0.1x12"}
      - {series: 'doozer_unconfirmed_seconds{job="doozer",instance="b"}', values: "0+10x12"}
      - {series: 'doozer_warning{job="doozer",instance="b",kind="stale"}', values: "1x12"}
    alert_rule_test:
      - eval_time: 30s
        alertname: DoozerNodeCutOff
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: b}
            exp_annotations: {summary: "b has been out of touch with the majority for 30s"}
      - eval_time: 30s
        alertname: DoozerWritesStall
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer, instance: a, kind: commit}
            exp_annotations: {summary: "a leads, but commits no writes"}
      - eval_time: 2m
        alertname: DoozerWarning

  - name: a change stops, a lock has a waiter for some minutes, and a Redis group has problems
    interval: 1m
    input_series:
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x20"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x20"}
      - {series: 'doozer_problems{job="doozer",instance="a",kind="rollout"}', values: "2x9 0x10"}
      - {series: 'doozer_problems{job="doozer",instance="b",kind="rollout"}', values: "2x9 0x10"}
      - {series: 'doozer_problems{job="doozer",instance="a",kind="lock"}', values: "0x2 1x3 0x14"}
      - {series: 'doozer_problems{job="doozer",instance="a",kind="redis"}', values: "1x9 0x10"}
    alert_rule_test:
      - {eval_time: 4m, alertname: DoozerProblem}
      - eval_time: 6m
        alertname: DoozerProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1, kind: rollout}
            exp_annotations: {summary: "Problems of the kind rollout: 2. 'doozer problems' names them, and the first step"}
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1, kind: redis}
            exp_annotations: {summary: "Problems of the kind redis: 1. 'doozer problems' names them, and the first step"}
      - {eval_time: 11m, alertname: DoozerProblem}

  - name: a Redis group is paused, and later one fails whose agents nobody scrapes
    interval: 1m
    input_series:
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x20"}
      - {series: 'doozer_problems{job="doozer",instance="a",kind="redis"}', values: "1x9 2x10"}
      - {series: 'up{job="doozer-redis",instance="r"}', values: "1x20"}
      - {series: 'doozer_redis_paused{job="doozer-redis",instance="r",group="cache"}', values: "1x20"}
      - {series: 'doozer_redis_view_fresh{job="doozer-redis",instance="r",group="cache"}', values: "1x20"}
    alert_rule_test:
      - {eval_time: 9m, alertname: DoozerProblem}
      - eval_time: 16m
        alertname: DoozerProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1, kind: redis}
            exp_annotations: {summary: "Problems of the kind redis: 2. 'doozer problems' names them, and the first step"}

  - name: a deployment waits for another one
    interval: 1m
    input_series:
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x90"}
      - {series: 'doozer_problems{job="doozer",instance="a",kind="lock"}', values: "0x9 1x69 0x10"}
    alert_rule_test:
      - {eval_time: 65m, alertname: DoozerProblem}
      - eval_time: 78m
        alertname: DoozerProblem
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1, kind: lock}
            exp_annotations: {summary: "Problems of the kind lock: 1. 'doozer problems' names them, and the first step"}
      - {eval_time: 81m, alertname: DoozerProblem}

  - name: the disk of a node hangs
    interval: 10s
    input_series:
      - {series: 'doozer_warning{job="doozer",instance="a",kind="sync"}', values: "1x12"}
      - {series: 'doozer_warning{job="doozer",instance="b",kind="sync"}', values: "0x12"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerDiskHangs
        exp_alerts:
          - exp_labels: {severity: critical, job: doozer, instance: a, kind: sync}
            exp_annotations: {summary: "a: the disk hangs, and the node stores no writes"}
      - eval_time: 2m
        alertname: DoozerWarning

  - name: a node has repaired its files
    interval: 10s
    input_series:
      - {series: 'doozer_warning{job="doozer",instance="a",kind="repair"}', values: "1x12"}
      - {series: 'doozer_warning{job="doozer",instance="b",kind="repair"}', values: "0x12"}
    alert_rule_test:
      - eval_time: 2m
        alertname: DoozerDiskRepaired
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a, kind: repair}
            exp_annotations: {summary: "a has repaired damaged files: check its disk"}
      - eval_time: 2m
        alertname: DoozerWarning

  - name: warnings of doozer status, and a copy
    interval: 1m
    input_series:
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x5"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x5"}
      - {series: 'doozer_access_expiring{job="doozer",instance="a"}', values: "2x5"}
      - {series: 'doozer_access_expiring{job="doozer",instance="b"}', values: "2x5"}
      - {series: 'doozer_warning{job="doozer",instance="a",kind="access"}', values: "1x5"}
      - {series: 'doozer_warning{job="doozer",instance="a",kind="audit"}', values: "1x5"}
      - {series: 'doozer_warning{job="doozer",instance="b",kind="audit"}', values: "0x5"}
    alert_rule_test:
      - eval_time: 3m
        alertname: DoozerAccessExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1}
            exp_annotations: {summary: "Key files or access tokens of clients expire soon or have expired: 'doozer access ls' names them"}
      - eval_time: 3m
        alertname: DoozerWarning
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, instance: a, kind: audit}
            exp_annotations: {summary: "a has a warning of the kind audit: see 'doozer status'"}

  - name: one copy lags, one dies, and one restarts
    interval: 1m
    input_series:
      - {series: 'doozer_copy_lag_seconds{job="copy",instance="us"}', values: "1 1 30 90x5"}
      - {series: 'up{job="doozer-copy",instance="dead"}', values: "1x2 0x5"}
      - {series: 'up{job="doozer-copy",instance="restarted"}', values: "1x3 0 1x3"}
    alert_rule_test:
      - {eval_time: 4m, alertname: DoozerCopyBehind}
      - eval_time: 5m
        alertname: DoozerCopyBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: copy, instance: us}
            exp_annotations: {summary: "us: the copy of 'doozer load' is 1m 30s behind its source"}
          - exp_labels: {severity: warning, job: doozer-copy, instance: dead}
            exp_annotations: {summary: "dead: the copy of 'doozer load' is down"}

  - name: archivers that work, fail and are down
    interval: 1m
    input_series:
      - {series: 'doozer_archive_lag_seconds{job="doozer-archive",instance="good"}', values: "5x20"}
      - {series: 'doozer_archive_backup_ok{job="doozer-archive",instance="good"}', values: "0 1x19"}
      - {series: 'doozer_archive_lag_seconds{job="doozer-archive",instance="bad"}', values: "0+60x20"}
      - {series: 'doozer_archive_backup_ok{job="doozer-archive",instance="bad"}', values: "0x20"}
      - {series: 'doozer_archive_copy_lag_seconds{job="doozer-archive",instance="good"}', values: "70x20"}
      - {series: 'doozer_archive_copy_lag_seconds{job="doozer-archive",instance="bad"}', values: "0+60x20"}
      - {series: 'up{job="doozer-archive",instance="down"}', values: "0x20"}
    alert_rule_test:
      - eval_time: 5m
        alertname: DoozerArchiveBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-archive, instance: bad}
            exp_annotations: {summary: "The archiver bad does not record changes"}
          - exp_labels: {severity: warning, job: doozer-archive, instance: down}
            exp_annotations: {summary: "The archiver down does not record changes"}
      - eval_time: 16m
        alertname: DoozerArchiveCopyBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-archive, instance: bad}
            exp_annotations: {summary: "bad: the copy of the archive is 16m 0s behind"}
      - eval_time: 16m
        alertname: DoozerBackupFailed
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer-archive, instance: bad}
            exp_annotations: {summary: "The last backup of the archiver bad failed or does not load"}

  - name: a directory is nearly full
    interval: 10s
    input_series:
      - {series: 'up{job="doozer",instance="a"}', values: "1x18"}
      - {series: 'up{job="doozer",instance="b"}', values: "1x18"}
      - {series: 'doozer_history_info{job="doozer",instance="a",cluster_id="c1",history="h1"}', values: "1x18"}
      - {series: 'doozer_history_info{job="doozer",instance="b",cluster_id="c1",history="h1"}', values: "1x18"}
      - {series: 'doozer_directory_bytes{job="doozer",instance="a",dir="/"}', values: "700x18"}
      - {series: 'doozer_directory_limit_bytes{job="doozer",instance="a",dir="/"}', values: "1000x18"}
      - {series: 'doozer_directory_bytes{job="doozer",instance="a",dir="/team"}', values: "90x18"}
      - {series: 'doozer_directory_limit_bytes{job="doozer",instance="a",dir="/team"}', values: "100x18"}
      - {series: 'doozer_directory_bytes{job="doozer",instance="b",dir="/team"}', values: "90x18"}
      - {series: 'doozer_directory_limit_bytes{job="doozer",instance="b",dir="/team"}', values: "100x18"}
      - {series: 'doozer_clients{job="doozer",instance="a"}', values: "7000x8 9000x9"}
      - {series: 'doozer_clients_limit{job="doozer",instance="a"}', values: "10000x18"}
      - {series: 'doozer_clients{job="doozer",instance="b"}', values: "7000x8 9000x9"}
      - {series: 'doozer_clients_limit{job="doozer",instance="b"}', values: "10000x18"}
    alert_rule_test:
      - eval_time: 80s
        alertname: DoozerClientsFull
      - eval_time: 3m
        alertname: DoozerClientsFull
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1}
            exp_annotations: {summary: "The table of writing clients is 90% full: raise the limit in /ctl/cluster/max-clients"}
      - eval_time: 2m
        alertname: DoozerStoreFull
        exp_alerts:
          - exp_labels: {severity: warning, job: doozer, cluster_id: c1, dir: /team}
            exp_annotations: {summary: "Directory /team uses 90% of its limit: 'doozer status' names the fix"}
