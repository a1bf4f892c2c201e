# Alert rules for Prometheus. Each scraped node has the labels job="doozer" and instance; if your
# job has another name, change it here. docs/reference/metrics.md explains the metrics.
# docs/troubleshooting.md has the first thing to do for each alert.
groups:
  - name: doozer
    rules:
      # The last known cluster and timeline of each target, also while the node is down. Two
      # clusters with equal first members have the same timeline, and after a restore one
      # cluster can have two timelines. So the rules compare both labels.
      - record: doozer:history:last
        expr: |
          doozer_history_info
            or on (job, instance) (doozer:history:last and on (job, instance) up)
      # The data of a node differs from its peers', so the node is quarantined and no longer serves.
      - alert: DoozerWrongState
        expr: doozer_quarantined > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }}: its state differs from its peers', so it has stopped serving"}
      # A cluster has no leader, or all of its nodes are down. Writes fail.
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
      # The followers respond to the leader, but no majority stores its entries. Writes fail.
      - alert: DoozerWritesStall
        expr: doozer_warning{kind="commit"} > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }} leads, but commits no writes"}
      # Prometheus has no target with job="doozer". All nodes are gone, or the job has another name.
      # In both cases, the other alerts can't fire.
      - alert: DoozerNotScraped
        expr: absent(up{job="doozer"})
        for: 5m
        labels: {severity: critical}
        annotations: {summary: "Prometheus has no target with the label job=\"doozer\": all nodes are gone, or the job has another name"}
      # Nodes of one cluster are on different timelines, because not all of them were restored.
      # Clients see different data.
      - alert: DoozerTwoHistories
        expr: count by (cluster_id) (count by (cluster_id, history) (doozer_history_info{cluster_id!=""})) > 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: >-
            Nodes of cluster {{ $labels.cluster_id }} serve different data, because not all of them were restored:
            {{- range printf "doozer_history_info{cluster_id=%q}" $labels.cluster_id | query | sortByLabel "instance" }} {{ .Labels.instance }} is on timeline {{ .Labels.history }};{{ end }}
      # Prometheus can't scrape a node. One more loss may stop a cluster of three.
      - alert: DoozerNodeDown
        expr: up{job="doozer"} == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} is not scraped: a cluster of three may stop if it loses another node"}
      # A node serves at most local reads. It hears no leader, or can't confirm that it is up to date.
      - alert: DoozerNodeCutOff
        expr: doozer_leader_age_seconds > 5 or doozer_unconfirmed_seconds > 10
        for: 10s
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has been out of touch with the majority for {{ $value | humanizeDuration }}"}
      # A node is not connected to all other members: a node or a link is down.
      - alert: DoozerPeerMissing
        expr: doozer_peers_connected < doozer_members - 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has lost its connection to a peer: a node or link is down"}
      # In your own PKI, a node's certificate or one of its authorities was not renewed.
      - alert: DoozerCertificateExpires
        # The second condition is for certificates that live for less than a month.
        expr: doozer_certificate_expiry_seconds < 7 * 86400 and on (job, instance) doozer_certificate_overdue == 1
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the node's certificate chain expires in {{ $value | humanizeDuration }}: see 'doozer status'"}
      # The key file or access token of a client expires soon, or has expired.
      - alert: DoozerAccessExpires
        # All nodes have the same rules, so one alert for each cluster is enough.
        expr: |
          max by (job, cluster_id) (
            doozer_access_expiring * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0
        labels: {severity: warning}
        annotations: {summary: "Key files or access tokens of clients expire soon or have expired: 'doozer access ls' names them"}
      # 'doozer status' shows a warning that no other alert covers, for example that the audit log
      # is not written.
      - alert: DoozerWarning
        # The other kinds have their own alerts.
        expr: doozer_warning{kind!~"access|certificate|clients|clock|commit|disk|repair|size|stale|sync"} > 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has a warning of the kind {{ $labels.kind }}: see 'doozer status'"}
      # A program needs a person: a change has stopped, a cron job is overdue, a flag is rejected, and
      # more. A Redis group counts even if its agents have their own alerts, because the count doesn't
      # say which groups are scraped. Only those that an agent reports as paused are left to DoozerRedisPaused.
      - alert: DoozerProblem
        # All nodes count the same problems, so one alert for each cluster and kind is enough.
        # A deployment may wait for a lock that another one keeps, so locks get an hour.
        expr: |
          max by (job, cluster_id, kind) (
            (
              doozer_problems{kind!="lock"}
                unless (
                  doozer_problems{kind="redis"}
                    <= scalar(count(max by (job, group) (doozer_redis_paused and doozer_redis_view_fresh == 1) == 1))
                )
                or min_over_time(doozer_problems{kind="lock"}[1h])
            )
              * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Problems of the kind {{ $labels.kind }}: {{ $value }}. 'doozer problems' names them, and the first step"}
      # The archiver is down, or can't record changes. It must be in a job named doozer-archive.
      - alert: DoozerArchiveBehind
        expr: doozer_archive_lag_seconds > 60 or up{job="doozer-archive"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "The archiver {{ $labels.instance }} does not record changes"}
      # The archive's copy in object storage lacks the last 15 minutes. The archiver needs --copy-stamp.
      - alert: DoozerArchiveCopyBehind
        expr: doozer_archive_copy_lag_seconds > 900
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the copy of the archive is {{ $value | humanizeDuration }} behind"}
      # The archiver can't save a backup, or the newest one does not load. It keeps the older ones.
      - alert: DoozerBackupFailed
        expr: doozer_archive_backup_ok == 0
        for: 15m
        labels: {severity: warning}
        annotations: {summary: "The last backup of the archiver {{ $labels.instance }} failed or does not load"}
      # The copy that 'doozer load' keeps in another cluster is behind. The copy or its source is down.
      # It must be in a job named doozer-copy.
      - alert: DoozerCopyBehind
        expr: doozer_copy_lag_seconds > 60 or up{job="doozer-copy"} == 0
        for: 2m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the copy of 'doozer load' is {{ if $value }}{{ $value | humanizeDuration }} behind its source{{ else }}down{{ end }}"}
      # The clock of a node differs from the clocks of a majority.
      - alert: DoozerClockWrong
        expr: abs(doozer_clock_offset_seconds) > 5
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the node's clock differs by {{ $value | humanizeDuration }} from a majority's: synchronize the clocks with NTP"}
      # A clock was ahead, so the last change has a time in the future and new changes get wrong times.
      - alert: DoozerTimeInFuture
        expr: doozer_time_ahead_seconds > 5
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: the last change has a time {{ $value | humanizeDuration }} in the future: set the node's clock, or name revs instead of times until then"}
      # A node could not write a checkpoint to its disk. It exits after this error.
      - alert: DoozerCheckpointFailed
        expr: increase(doozer_checkpoint_failures_total[10m]) > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }}: a checkpoint failed, so the node exited: check the disk"}
      # A node has less free disk space than it may need soon. A full disk stops the node.
      - alert: DoozerDiskFull
        expr: doozer_disk_free_bytes < doozer_disk_reserve_bytes
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space and will exit when the disk is full"}
      # The store or a directory uses more than 80 % of its limit. At the limit, it accepts no new data.
      - alert: DoozerStoreFull
        # All nodes have the same sizes and limits, so one alert for each directory is enough.
        expr: |
          max by (job, cluster_id, dir) (
            doozer_directory_bytes / doozer_directory_limit_bytes
              * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Directory {{ $labels.dir }} uses {{ $value | humanizePercentage }} of its limit: 'doozer status' names the fix"}
      # The table of writing clients is more than 80 % full. With a full table, writes cost more.
      - alert: DoozerClientsFull
        expr: |
          max by (job, cluster_id) (
            doozer_clients / doozer_clients_limit
              * on (job, instance) group_left (cluster_id) doozer_history_info
          ) > 0.8
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The table of writing clients is {{ $value | humanizePercentage }} full: raise the limit in /ctl/cluster/max-clients"}
      # A node can't keep up: it has yet to apply more than 10,000 committed log entries.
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
      # The disk of a node is slow: more than 1 % of the writes to its log take over 100 ms.
      - alert: DoozerSlowDisk
        expr: histogram_quantile(0.99, rate(doozer_log_sync_seconds_bucket[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }}: 1% of log writes take more than {{ $value | humanizeDuration }}"}
      # A write to the log of a node does not finish. The node still responds, but it stores
      # nothing, so it does not count towards a majority.
      - alert: DoozerDiskHangs
        expr: doozer_warning{kind="sync"} > 0
        labels: {severity: critical}
        annotations: {summary: "{{ $labels.instance }}: the disk hangs, and the node stores no writes"}
      # A node has repaired damaged files in the last three days. Its disk may need replacing.
      - alert: DoozerDiskRepaired
        expr: doozer_warning{kind="repair"} > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} has repaired damaged files: check its disk"}
      # The leader changes often. A disk or the network has problems, or the timeouts are too short.
      - alert: DoozerElections
        expr: increase(doozer_leader_changes_total[10m]) > 5
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} saw {{ $value | humanize }} leader changes in 10 minutes: check the disk, the network and the timeouts"}
      # A node keeps returning errors that mean a bug (INTERNAL), too much load (OVERLOADED), or
      # writes whose outcome the clients don't know (UNKNOWN_OUTCOME).
      - alert: DoozerErrors
        expr: sum by (instance, code) (rate(doozer_requests_total{code=~"INTERNAL|OVERLOADED|UNKNOWN_OUTCOME"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} returns {{ $labels.code }} errors"}
      # A node closes new connections, because clients use up its file descriptors or a port's limit.
      - alert: DoozerConnectionsRefused
        expr: increase(doozer_connections_refused_total[5m]) > 0
        labels: {severity: warning}
        annotations: {summary: "{{ $labels.instance }} rejects connections on port {{ $labels.port }}: clients use all file descriptors"}
      # Watches fall behind the oldest readable rev, and so miss changes. Raise --history.
      - alert: DoozerWatchersBehind
        expr: increase(doozer_watch_resyncs_total[10m]) > 0
        for: 10m
        labels: {severity: info}
        annotations: {summary: "Watches at {{ $labels.instance }} are too slow for the history: increase --history"}
  # Each agent reports its whole group, so these rules ignore agents with a stale view. Without
  # agents, none of them fires.
  - name: doozer-redis
    rules:
      # No agent knows a master of a Redis group that accepts writes, or all agents are down. A group
      # counts for an hour after its last scrape, so silence this alert before you retire one.
      - alert: DoozerRedisNoMaster
        expr: |
          count by (job, group) (last_over_time(doozer_redis_view_fresh[1h]))
            unless on (job, group) doozer_redis_has_master == 1
            or on (job) sum by (job) (up{job="doozer-redis"}) == 0
        for: 10s
        labels: {severity: critical}
        annotations: {summary: "Redis {{ or $labels.group \"(all groups)\" }} has no master that is known to accept writes"}
      # Prometheus can't scrape a Redis agent. The agents must be in a job named doozer-redis.
      - alert: DoozerRedisNotScraped
        expr: up{job="doozer-redis"} == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "The Redis agent {{ $labels.instance }} is not scraped"}
      # A Redis agent has stopped, or can't reach doozer. Its server can't take over.
      - alert: DoozerRedisAgentDown
        expr: max by (job, group, node) (doozer_redis_node_alive and on (job, instance, group) doozer_redis_view_fresh == 1) == 0
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }}: the agent of {{ $labels.node }} is gone"}
      # A Redis server is down, or has no link to its master.
      - alert: DoozerRedisReplicaLost
        expr: |
          count by (job, group, node) (
            (doozer_redis_node_link_up == 0 or doozer_redis_node_role{role="down"} == 1)
              and on (job, instance, group) doozer_redis_view_fresh == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }}: {{ $labels.node }} does not replicate"}
      # 'doozer redis status' shows a note. For example, a replica has dropped writes, a boot fence
      # is missing, Redis refuses its agent's password, or failsafe has no effect.
      - alert: DoozerRedisWarning
        expr: |
          count by (job, group, node) (
            (doozer_redis_node_warning == 1 or doozer_redis_group_warning == 1)
              and on (job, instance, group) doozer_redis_view_fresh == 1
          )
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }}: {{ or $labels.node \"the group\" }} has a note in 'doozer redis status'"}
      # No replica would take over from a Redis master, although failover is not paused.
      - alert: DoozerRedisNoFailover
        expr: max by (job, group) (doozer_redis_can_fail_over unless doozer_redis_paused == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }}: no replica would take over"}
      # The failover of a Redis group was paused, and has not been resumed.
      - alert: DoozerRedisPaused
        expr: max by (job, group) (doozer_redis_paused and doozer_redis_view_fresh == 1) == 1
        for: 1h
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }}: failover is still paused"}
      # The losses in the history of a Redis group. An agent that has just started reports none.
      - record: doozer:redis_history_losses:fresh
        expr: doozer_redis_history_losses and doozer_redis_view_fresh == 1
      # In the last hour, it became known that a Redis failover has lost writes, or may have. Read
      # the saved files first. A replay is safe only for keys that no client has written since, and
      # never for a job queue.
      - alert: DoozerRedisLostWrites
        expr: max by (job, group) (doozer:redis_history_losses:fresh - min_over_time(doozer:redis_history_losses:fresh[1h])) > 0
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }} may have lost writes: see 'doozer redis history'. Read the saved files first, and never replay them into a job queue"}
      # The epoch of a Redis group, except while it has no master. So it changes once per failover.
      - record: doozer:redis_epoch:serving
        expr: doozer_redis_epoch unless doozer_redis_has_master == 0
      # A Redis group had more than three failovers or switches in an hour. Rebooting each of three
      # hosts takes at most three.
      - alert: DoozerRedisFailovers
        expr: max by (job, group) (changes(doozer:redis_epoch:serving[1h])) > 3
        labels: {severity: warning}
        annotations: {summary: "Redis {{ $labels.group }} had {{ $value }} failovers or switches in an hour: see 'doozer redis history'"}
