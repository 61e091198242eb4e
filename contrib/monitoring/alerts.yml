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
      # The next three rules cover every other problem that txctl status shows.
      - alert: TxcoordDamage
        expr: txcoord_problems{check=~"damage|lost"} > 0
        labels: {severity: critical}
        annotations:
          summary: "The databases may differ ({{ $labels.subject }})"
          action: "txctl status says what has happened, and which command lists it."
      - alert: TxcoordProblem
        expr: txcoord_problems{check!~"damage|lost|leader|reachability|group|standby_agent|prepared"} > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "Transactions fail or do not end: {{ $labels.subject }} fails the check {{ $labels.check }}"
          action: "txctl status says why, and what to do."
      - alert: TxcoordDegraded
        expr: txcoord_problems{check=~"reachability|group|standby_agent|prepared"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} fails the check {{ $labels.check }}, so the next fault can stop transactions"
          action: "txctl status says why, and what to do."
      - alert: TxcoordDatabaseWarning
        expr: txcoord_rm_warnings > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A setting or an account of {{ $labels.rm }} can lose or fail transactions"
          action: "txctl doctor names the setting and the remedy. To accept it, set accept in txagent.cfg."
      - alert: TxcoordNoFreeConnection
        expr: txcoord_rm_requests_waiting > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Statements wait for a free connection to {{ $labels.rm }}"
          action: "txctl waits shows whether locks are the cause. Otherwise raise connections in txagent.cfg."
      - alert: TxcoordOldTransaction
        expr: txcoord_rm_oldest_open_seconds > 300
        labels: {severity: warning}
        annotations:
          summary: "A transaction has held its locks in {{ $labels.rm }} for minutes"
          action: "txctl list says whose it is, and txctl waits who waits for it."
