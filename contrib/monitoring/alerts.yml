# Alert rules for Prometheus, for the metrics of txgate(8). Each annotation says which command tells more.
groups:
  - name: txcoord
    rules:
      - alert: TxcoordNoLeader
        expr: txcoord_has_leader == 0 or absent(txcoord_has_leader)
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: No coordinator serves the cluster, so no global transaction can commit
          action: "txctl status says which replicas answer, and how many are needed. If txgate is down, start it."
      - alert: TxcoordReplicaDown
        expr: txcoord_replica_up == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Replica {{ $labels.replica }} of the coordinator does not answer"
          action: "Start it: if one more replica of three is lost, nothing can commit. txctl status has its endpoint."
      - alert: TxcoordDatabaseNotServed
        expr: txcoord_rm_up == 0 or txcoord_rm_trouble_seconds > 30
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Global transactions cannot use {{ $labels.rm }}"
          action: "txctl status says why: its agent is away, or its database is down or read-only."
      - alert: TxcoordInDoubt
        expr: txcoord_rm_oldest_in_doubt_seconds > 30
        labels: {severity: critical}
        annotations:
          summary: "Branches in {{ $labels.rm }} hold locks and cannot end"
          action: "txctl in-doubt says what they wait for, and which command ends them."
      - alert: TxcoordHeuristicEnd
        expr: increase(txcoord_heuristics_total[10m]) > 0
        labels: {severity: critical}
        annotations:
          summary: A branch did not end as its transaction was decided, or may not have
          action: "The coordinator's log names the transaction. Compare its rows in the databases."
      - alert: TxcoordLogRejected
        expr: txcoord_rm_rejects_log == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.rm }} shows commits that the coordinator's log lacks"
          action: "txctl in-doubt says what to compare before txctl accept-log."
      - alert: TxcoordLostCommits
        expr: >-
          txcoord_rm_lost_commits > 0 or txcoord_rm_perhaps_lost_commits > 0 or txcoord_rm_unlogged_commits > 0
          or txcoord_rm_gap == 1
        labels: {severity: critical}
        annotations:
          summary: "After a failover or a restore, transactions in {{ $labels.rm }} may differ from other databases"
          action: "txctl lost {{ $labels.rm }} lists the transactions. Repair them, then run it again with repaired."
      - alert: TxcoordForeignBranches
        expr: txcoord_rm_foreign_branches > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prepared branches of another cluster hold locks in {{ $labels.rm }}"
          action: "txctl in-doubt lists them, with the commands that end them."
      - alert: TxcoordDatabaseWarning
        expr: txcoord_rm_warnings > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A setting or an account of {{ $labels.rm }} can lose or fail transactions"
          action: "txctl doctor names the setting and the remedy. To accept it, set accept in txagent.cfg."
      - alert: TxcoordAgentDown
        expr: txcoord_agent_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Agent {{ $labels.agent }} does not answer, so a database may have no standby agent"
          action: "Start it. If it is gone for good, run txctl agent forget {{ $labels.agent }}."
      - alert: TxcoordLogDiskFull
        expr: txcoord_log_space_low == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of replica {{ $labels.replica }} is nearly full, and commits are refused soon"
          action: "Free space on the disk of log/directory."
      - alert: TxcoordNoFreeConnection
        expr: txcoord_rm_requests_waiting > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Statements wait for a free connection to {{ $labels.rm }}"
          action: "txctl waits shows whether locks are the cause. Otherwise raise connections in txagent.cfg."
      - alert: TxcoordAgentRefused
        expr: txcoord_agents_refused > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: An agent runs, but may not serve its databases
          action: "txctl status says why: for example, their names belong to other databases."
      - alert: TxcoordOldTransaction
        expr: txcoord_rm_oldest_open_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held its locks in {{ $labels.rm }} for minutes"
          action: "txctl list says whose it is, and txctl waits who waits for it."
