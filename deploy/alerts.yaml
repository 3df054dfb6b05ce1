# Alert rules for Prometheus. Name the scrape job `kvorum`, and scrape at least every 30 seconds: see docs/operate/monitor.md#alerts.
# With several clusters, give the targets of each a label `cluster`.
groups:
  - name: kvorum
    rules:
      # The targets of deleted and pending pods vanish, so a cluster is remembered for a day. With no cluster left, the alert stays.
      - alert: KvorumClusterDown
        expr: >-
          (group by (cluster) (last_over_time(up{job="kvorum"}[1d])) unless on (cluster) kvorum_ready == 1)
          or on () absent(kvorum_ready)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "No node of the cluster {{ with $labels.cluster }}{{ . }} {{ end }}is known to be ready"
          description: Check that the nodes run, and that Prometheus can scrape them. If you have removed the cluster, silence this for a day.

      - alert: KvorumScrapeFails
        expr: up{job="kvorum"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}"
          description: Check that the node runs, that its certificate is valid, and the scraper's password.

      # The rules on kvorum_problems follow the list that `kvorum status` prints: see docs/operate/monitor.md#problems.
      - alert: KvorumNoQuorum
        expr: kvorum_problems{code=~"no-quorum|majority-lost"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} reaches too few members to serve all keys"
          description: Run kvorum status there. It names the missing members and the command that helps.

      - alert: KvorumCriticalProblem
        expr: kvorum_problems{severity="critical", code!~"no-quorum|majority-lost|no-member|disk-full|disk-failed"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}"
          description: Requests fail. Run kvorum status there for the cause and the next step.

      - alert: KvorumProblem
        expr: >
          kvorum_problems{severity="warning", code!~"member-down|clock|certificate|removal-held-up|catching-up"} > 0
          or kvorum_problems{code="no-member"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}"
          description: Run kvorum status there for the cause and the next step.

      - alert: KvorumMemberDown
        expr: kvorum_problems{code="member-down"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} considers {{ $value }} members down"
          description: Run kvorum status to see which. Start them again, or remove them.

      - alert: KvorumCatchUpStalled
        expr: kvorum_problems{code="catching-up"} > 0 unless on (instance) changes(kvorum_catch_up_done_bytes[10m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is behind, and receives no data"
          description: Run kvorum status there. Stop no other node meanwhile.

      - alert: KvorumNotReady
        expr: kvorum_ready == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is not ready"
          description: Run kvorum health for the reason. Stop no other node meanwhile.

      - alert: KvorumDiskFillsUp
        expr: >-
          kvorum_disk_free_bytes - kvorum_disk_reserve_bytes < kvorum_disk_total_bytes / 10
          or predict_linear(kvorum_disk_free_bytes[1h], 4 * 3600) < kvorum_disk_reserve_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} will soon refuse writes"
          description: Less than a tenth is left above the reserve, or less than four hours. Delete keys, enlarge the disk, raise --disk-max, or add a node.

      - alert: KvorumDiskRefusesWrites
        expr: kvorum_problems{code=~"disk-full|disk-failed"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}"
          description: Run kvorum status for the reason. Delete keys or free some space, or check the disk and restart the node.

      - alert: KvorumRequestsFail
        expr: sum without (code) (rate(kvorum_replies_refused_total{code=~"CLUSTERDOWN|NOQUORUM|INDOUBT|TRYAGAIN"}[2m])) > 0.1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanize }} requests a second"
          description: Too few replicas answer in time. Check the other nodes, the network and the load.

      - alert: KvorumHistoryConflict
        expr: kvorum_dot_collisions_total + kvorum_amnesia_total > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has found that a node forgot its own writes"
          description: A data folder was restored from an old copy, runs twice or is damaged. The alert lasts until this node restarts.

      - alert: KvorumClocksDiffer
        expr: kvorum_problems{code="clock", severity="warning"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clocks of {{ $value }} members differ from that of {{ $labels.instance }}"
          description: Run kvorum status to see which. Synchronize the clocks; no restart is needed.

      - alert: KvorumCertificateExpires
        expr: kvorum_problems{code="certificate", severity="warning"} > 0
        labels: { severity: warning }
        annotations:
          summary: "A certificate in the chain of {{ $labels.instance }} expires within two weeks"
          description: Replace it, or the intermediate or authority above it. The node reads changed files by itself.

      # For a daily backup. Without any, the age is +Inf, and a new cluster gets as long for its first.
      - alert: KvorumBackupOld
        expr: >-
          min without (instance, pod) (kvorum_backup_age_seconds) > 26 * 3600
          unless (min without (instance, pod) (kvorum_backup_age_seconds) == +Inf
          and max without (instance, pod) (kvorum_uptime_seconds) < 26 * 3600)
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The cluster has had no complete backup for 26 hours
          description: Read the log of the backup job, or schedule one. See docs/operate/backup.md.

      - alert: KvorumSlowDisk
        expr: histogram_quantile(0.99, rate(kvorum_wal_fsync_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Log syncs of {{ $labels.instance }} are slow"
          description: More than 1% take over 100 ms. Check the disk and what else uses it.

      - alert: KvorumHintsPileUp
        expr: kvorum_hint_bytes > 2 * 1024 ^ 3
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds {{ $value | humanize1024 }}B of hints"
          description: The limit is 4 GiB. Start the member that is down, or remove it.

      - alert: KvorumMoveStalled
        expr: >-
          kvorum_ring_moving_partitions > 0 and changes(kvorum_ring_moving_partitions[30m]) == 0
          unless on (cluster) changes(kvorum_catch_up_done_bytes[30m]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has seen no partition finish its move for 30 minutes or more, and no node receives data"
          description: A move needs its owners and a majority of the voters. Run kvorum status.

      - alert: KvorumDeadDataStays
        expr: kvorum_problems{code="removal-held-up"} > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Deleted and expired data stays on the disk of {{ $labels.instance }}"
          description: Its removal needs all members and their clocks. Run kvorum status to see what holds it up.

      - alert: KvorumFewFileDescriptors
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) kvorum_build_info
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: Raise LimitNOFILE, or find the client that leaks connections.

      - alert: KvorumLoginsRefused
        expr: rate(kvorum_logins_refused_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps refusing logins at its {{ $labels.port }} port"
          description: The log names the addresses. A client has an old password, or somebody guesses.

      - alert: KvorumLogLinesLost
        expr: increase(kvorum_log_lines_lost_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} drops lines of its log"
          description: The reader of its stderr is too slow, or the log's disk is full.
