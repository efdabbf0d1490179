# For Prometheus, besides the rules that etcd publishes, which work as they are: what only holdfast measures. Adapt the job's name.
groups:
  - name: holdfast
    rules:
      - alert: HoldfastBusy
        expr: avg_over_time(nodejs_eventloop_utilization{job="etcd"}[5m]) > 0.9
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is near what one member can do"
          description: Its thread has been busy for {{ $value | humanizePercentage }} of the time. Reads spread over more members, or fewer requests, help; more processors do not.
      - alert: HoldfastQuotaNearlyExceeded
        expr: holdfast_quota_used_ratio{job="etcd"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its space quota"
          description: The cluster rejects writes at 100 %. Turn on --autopilot, compact, delete keys, or raise --quota-backend-bytes.
      - alert: HoldfastPrefixNearlyFull
        expr: max by (prefix) (holdfast_prefix_limit_used_ratio{job="etcd"}) > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The prefix {{ $labels.prefix }} uses {{ $value | humanizePercentage }} of its limit"
          description: Writes to it are rejected at 100 %. holdfastctl limit list has its usage. Delete keys, compact, or raise the limit.
      - alert: HoldfastMemoryNearlyExhausted
        expr: holdfast_memory_used_ratio{job="etcd"} > 0.8
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit"
          description: The cluster rejects writes at 100 %. Compact, delete keys and leases, or give the member more memory.
      - alert: HoldfastLogLinesDropped
        expr: increase(holdfast_log_lines_dropped_total{job="etcd"}[10m]) > 0
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is dropping log lines"
          description: Its log output is full or failing. Check the log collector, the container runtime and the disk.
      - alert: HoldfastMemoryGrows
        expr: predict_linear(holdfast_memory_used_ratio{job="etcd"}[6h], 24 * 3600) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} may reach its memory limit within a day"
          description: Keys, leases and watchers are held there; compaction (--auto-compaction-retention) frees what old revisions take.
      - alert: HoldfastWritesStalled
        expr: holdfast_writes_stalled{job="etcd"} == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Writes at {{ $labels.instance }} wait for an in-sync replica"
          description: Start that replica, or repair the bucket, so that the leader can remove it from the cluster record.
      - alert: HoldfastPairUnprotected
        expr: holdfast_pair_unprotected{job="etcd"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The pair of {{ $labels.instance }} would not survive the loss of a machine"
          description: Start the other replica, or repair the link or the bucket. `holdfastctl doctor` has the reason.
      - alert: HoldfastRecovered
        expr: time() - max by (source, loss) (holdfast_last_recovery_timestamp_seconds{job="etcd", loss=~"bounded|unknown"}) < 3600
        labels:
          severity: warning
        annotations:
          summary: "The cluster was recovered from a {{ $labels.source }} {{ $value | humanizeDuration }} ago, and may have lost writes"
          description: holdfastctl doctor has the time, the source and what may be lost.
      - alert: HoldfastBackupLagging
        expr: max by (url) (holdfast_backup_lag_seconds{job="etcd"}) > 60
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The backup at {{ $labels.url }} lacks {{ $value | humanizeDuration }} of changes"
          description: Losing all members now would lose those writes. holdfastctl doctor and the leader's log have the cause.
      - alert: HoldfastBackupFailing
        expr: count by (instance) (holdfast_backup_error{job="etcd"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "The backup fails on {{ $labels.instance }}"
          description: The member cannot upload, check or prune the backup. holdfastctl doctor and the member's log have the cause.
