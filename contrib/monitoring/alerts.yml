# Alert rules for Prometheus, for the metrics of txgate(8). Each annotation says which command tells more.
# All txgates of one cluster must be in one job, so that one that is blind raises only a warning.
groups:
  - name: txcoord
    rules:
      - alert: TxcoordNoLeader
        expr: max by (job) (txcoord_has_leader) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No coordinator serves the cluster, so no global transaction can commit
          action: "txctl status says which replicas answer, and how many are needed."
      - alert: TxcoordUnseen
        expr: >-
          (count by (job) (last_over_time(txcoord_health_known[1d])) unless on (job) txcoord_has_leader)
          or absent(txcoord_health_known)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: No txgate sees the coordinator, so the coordinator or the monitoring is down
          action: "Run txctl status on a machine of the cluster. If txgate is down, start it."
      - alert: TxcoordCannotSee
        expr: txcoord_health_known == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot see a part of the cluster"
          action: "txctl status on that machine says which part."
      # The next five rules cover every other problem that txctl status shows.
      - alert: TxcoordDamage
        expr: txcoord_problems{check=~"damage|lost"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The databases may differ ({{ $labels.subject }})"
          action: "txctl status says what has happened, and which command lists it."
      - alert: TxcoordProblem
        expr: >-
          txcoord_problems{check!~"damage|lost|leader|disk|reachability|group|standby_agent|prepared",
                           check!~"reload|restart|removal"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Transactions fail or do not end: {{ $labels.subject }} fails the check {{ $labels.check }}"
          action: "txctl status says why, and what to do."
      - alert: TxcoordDegraded
        expr: txcoord_problems{check=~"disk|reachability|group|standby_agent|prepared"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} fails the check {{ $labels.check }}, so the next fault can stop transactions"
          action: "txctl status says why, and what to do."
      - alert: TxcoordReloadFailed
        expr: txcoord_problems{check="reload"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.subject }} has refused a file, so a revoked key can still work"
          action: "txctl status names the file and the line."
      - alert: TxcoordChangeUnfinished
        expr: txcoord_problems{check=~"restart|removal"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} waits for its {{ $labels.check }}"
          action: "txctl status says what is left to do."
      - alert: TxcoordFailures
        # One failure for 19 commits is a share of 5 %.
        expr: >-
          19 * sum by (job) (rate(txcoord_failures_total[5m]))
          > sum by (job) (rate(txcoord_transactions_total{outcome="committed"}[5m])
                          or rate(txcoord_agent_one_phase_commits_total[5m]))
        for: 6m
        labels: {severity: critical}
        annotations:
          summary: More than 5 % of the transactions fail because of txcoord or a server
          action: "The console of txgate lists the latest rollbacks with their reasons."
      - alert: TxcoordSlowDisk
        expr: rate(txcoord_log_forced_write_seconds_total[5m]) / rate(txcoord_log_forced_writes_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "An fsync of replica {{ $labels.replica }} takes more than 100 ms on average"
          action: "Commits wait for the disks of a majority. Give the log a faster disk, or one of its own."
      - alert: TxcoordReplicaLag
        expr: txcoord_replica_lag_seconds + txcoord_log_write_wait_seconds > 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The log of replica {{ $labels.replica }} is more than a second behind"
          action: "Check its disk and its network. Until it has caught up, stop no other replica."
      - alert: TxcoordDatabaseWarning
        expr: txcoord_rm_warnings > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "A setting or an account of {{ $labels.rm }} can lose or fail transactions"
          action: "txctl doctor names the setting and the remedy. To accept it, set accept in cluster.cfg."
      - alert: TxcoordNoFreeConnection
        expr: txcoord_rm_requests_waiting > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Statements wait for a free connection to {{ $labels.rm }}"
          action: "txctl waits shows whether locks are the cause. Otherwise raise connections in cluster.cfg."
      - alert: TxcoordOldTransaction
        expr: txcoord_rm_oldest_open_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held its locks in {{ $labels.rm }} for minutes"
          action: "txctl list says whose it is, and txctl waits who waits for it."
