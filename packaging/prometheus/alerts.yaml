# Alert rules for Prometheus. Each scraped node has the labels job="doozer" and instance; if your
# job has another name, change it here. docs/monitoring.md explains the metrics.
groups:
  - name: doozer
    rules:
      # The last known cluster and history of each target, also while the node is down. Two
      # clusters may have equal first members and thus the same history, or different
      # histories of one cluster after a restore. So the rules compare both labels.
      - record: doozer:history:last
        expr: |
          doozer_history_info
            or on (job, instance) (doozer:history:last and on (job, instance) up)
      - alert: DoozerWrongState
        expr: doozer_quarantined > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }}: its state differs from its peers', so it has stopped serving"}
      - alert: DoozerNoLeader
        # A node that joins has no cluster_id yet, but it hears from the leader. The last
        # line is for nodes that have been down since before Prometheus started.
        expr: |
          count by (cluster_id, history) (doozer:history:last)
            unless on (cluster_id, history) (
              doozer:history:last and on (job, instance) (
                doozer_is_leader == 1
                  or doozer_leader_age_seconds < 5 and on (job, instance) doozer_history_info{cluster_id=""}
              )
            )
            or sum by (job) (up{job="doozer"}) == 0 unless on (job) doozer:history:last
        for: 10s
        labels: {severity: critical}
        annotations:
          summary: >-
            No leader, so writes fail. Nodes:
            {{- if $labels.history }}
            {{- range printf "doozer:history:last{cluster_id=%q,history=%q}" $labels.cluster_id $labels.history | query | sortByLabel "instance" }} {{ .Labels.instance }}{{ end }}
            {{- else }} all of job {{ $labels.job }}{{ end }}
      - alert: DoozerNotScraped
        expr: absent(up{job="doozer"})
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Prometheus has no target with the label job=\"doozer\": all nodes are gone, or the job has another name"}
      - alert: DoozerTwoHistories
        expr: count by (cluster_id) (count by (cluster_id, history) (doozer_history_info{cluster_id!=""})) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Nodes of cluster {{ $labels.cluster_id }} serve different data, because not all of them were restored:
            {{- range printf "doozer_history_info{cluster_id=%q}" $labels.cluster_id | query | sortByLabel "instance" }} {{ .Labels.instance }} has history {{ .Labels.history }};{{ end }}
      - alert: DoozerNodeDown
        expr: up{job="doozer"} == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is not scraped: a cluster of three may stop if it loses another node"}
      - alert: DoozerNodeCutOff
        expr: doozer_leader_age_seconds > 5
        for: 10s
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has not heard from a leader for {{ $value | humanizeDuration }}"}
      - alert: DoozerPeerMissing
        expr: doozer_peers_connected < doozer_members - 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has lost its connection to a peer: a node or link is down"}
      - alert: DoozerOpen
        expr: doozer_open > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: any program that can connect may read and write everything"}
      - alert: DoozerCertificateExpires
        # The second condition is for certificates that live for less than a month.
        expr: doozer_certificate_expiry_seconds < 7 * 86400 and on (job, instance) doozer_certificate_overdue == 1
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the node's certificate expires in {{ $value | humanizeDuration }}"}
      - alert: DoozerAccessExpires
        # All nodes have the same rules, so one alert for each cluster is enough.
        expr: |
          max by (job, cluster_id) (
            doozer_access_expiring * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0
        labels: {severity: warning}
        annotations: {summary: "Keys or tokens of clients expire soon or have expired: 'doozer access ls' names them"}
      - alert: DoozerWarning
        # The other kinds have their own alerts.
        expr: doozer_warning{kind!~"access|certificate|clients|clock|disk|level|open|size"} > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has a warning of the kind {{ $labels.kind }}: see 'doozer status'"}
      - alert: DoozerOldLevel
        expr: max by (job) (doozer_warning{kind="level"}) > 0
        for: 1d
        labels: {severity: info}
        annotations: {summary: "All nodes of a cluster are upgraded, but its level was not raised: see 'doozer status'"}
      - alert: DoozerCopyBehind
        expr: doozer_copy_lag_seconds > 60
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the copy of 'doozer load' is {{ $value | humanizeDuration }} behind its source"}
      - alert: DoozerClockWrong
        expr: abs(doozer_clock_offset_seconds) > 5
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the node's clock differs by {{ $value | humanizeDuration }} from a majority's: synchronize the clocks with NTP"}
      - alert: DoozerTimeInFuture
        expr: doozer_time_ahead_seconds > 5
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the last change has a time {{ $value | humanizeDuration }} in the future: set the node's clock, or name revs instead of times until then"}
      - alert: DoozerCheckpointFailed
        expr: increase(doozer_checkpoint_failures_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }}: a checkpoint failed, so the node exited: check the disk"}
      - alert: DoozerDiskFull
        expr: doozer_disk_free_bytes < doozer_disk_reserve_bytes
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space and will exit when the disk is full"}
      - alert: DoozerStoreFull
        # All nodes have the same sizes and limits, so one alert for each directory is enough.
        expr: |
          max by (job, cluster_id, dir) (
            doozer_directory_bytes / doozer_directory_limit_bytes
              * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Directory {{ $labels.dir }} uses {{ $value | humanizePercentage }} of its limit: delete files, or raise the limit in /ctl/cluster/limits"}
      - alert: DoozerClientsFull
        expr: |
          max by (job, cluster_id) (
            doozer_clients / doozer_clients_limit
              * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The table of writing clients is {{ $value | humanizePercentage }} full: raise the limit in /ctl/cluster/max-clients"}
      - alert: DoozerBehind
        expr: |
          doozer_history_info
            * on (cluster_id, history) group_left ()
              max by (cluster_id, history) (doozer_history_info * on (job, instance) group_left () doozer_index_committed)
            - on (job, instance) group_left () doozer_index_applied
            > 10000
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is lagging by {{ $value }} entries"}
      - alert: DoozerSlowDisk
        expr: histogram_quantile(0.99, rate(doozer_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: 1% of log writes take more than {{ $value | humanizeDuration }}"}
      - alert: DoozerElections
        expr: increase(doozer_leader_changes_total[10m]) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} saw {{ $value | humanize }} leader changes in 10 minutes: check the disk, the network and the timeouts"}
      - alert: DoozerErrors
        expr: sum by (instance, code) (rate(doozer_requests_total{code=~"INTERNAL|OVERLOADED|UNKNOWN_OUTCOME"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} returns {{ $labels.code }} errors"}
      - alert: DoozerConnectionsRefused
        expr: increase(doozer_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects connections on port {{ $labels.port }}: clients use all file descriptors"}
      - alert: DoozerWatchersBehind
        expr: increase(doozer_watch_resyncs_total[10m]) > 0
        for: 10m
        labels: {severity: info}
        annotations: {summary: "Watchers of {{ $labels.instance }} are too slow for the history: increase --history"}
