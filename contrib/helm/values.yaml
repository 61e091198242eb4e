# doc/operations/kubernetes.md has the procedures. NAME stands for the name of the release.

image:
  # No image is published: build contrib/container/Containerfile, and push it to your registry.
  repository: txcoord
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The public keys of all daemons and applications: --set-file keyring=FILE. A change restarts no pod.
keyring: ""

# The id of the cluster, which the replicas draw at their first start. The agents start only when it is set, and they
# refuse every other cluster. So they do not follow a new group that arises after all volumes were lost.
cluster: ""

# The DNS domain of the Kubernetes cluster. It is a part of every endpoint in the keyring.
clusterDomain: cluster.local

# How long the cluster's DNS keeps an answer. A restarted pod has a new address, so it counts as ready only after this
# time. Otherwise an upgrade would stop the next pod while nobody can reach this one.
dnsCacheSeconds: 30

# You create the Secret NAME-replicas. It has operator.key, and 0.key for the pod NAME-0, 1.key for NAME-1, and so on.
replicas:
  # The replica's number for each pod: the first entry is for NAME-0. There are three or five entries. Change this list
  # only by the procedures for a lost volume and for scaling, because it does not change the group's members.
  numbers: [1, 2, 3]
  # The replicas 1 to this number create the group, and higher ones join it. Never change it after the installation.
  founders: 3
  storage:
    size: 2Gi
    # The default is the default class. The volumes must honour fsync.
    className: ""
  # More keys of txcoord.cfg(5), by section, for example {session: {lease: 20s}}.
  settings: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 4Gi}
  # No two replicas share a value of this label of the nodes, so topology.kubernetes.io/zone needs a zone for each.
  # With "", they may run on one node.
  spreadBy: kubernetes.io/hostname
  nodeSelector: {}
  tolerations: []

# Each entry is the section of one database in txagent.cfg(5), under the name that applications use. You create its
# Secret NAME-agent-DATABASE, with 0.key, 1.key and the files of the passwords. The agents find them in /run/keys.
# For bank_pg, the Secret is NAME-agent-bank-pg. Write no password here: applications can read these values.
databases: {}
#  bank_pg:
#    plugin: pgsql
#    conninfo: host=db1.example dbname=bank user=txagent
#    password_file: /run/keys/txagent.password
#    recovery_password_file: /run/keys/txagent_recovery.password

agents:
  # The pods for each database. One serves it, and the others are standbys.
  count: 2
  # More keys of txagent.cfg(5), by section, for example {agent: {branch_timeout: 30s}}.
  settings: {}
  resources:
    requests: {cpu: 250m, memory: 128Mi}
    limits: {memory: 4Gi}
  spreadBy: kubernetes.io/hostname
  nodeSelector: {}
  tolerations: []

# txgate serves transactions over HTTP, the console and the metrics. Its key is gate.key in the Secret NAME-gate.
gate:
  # With 0, there is no txgate.
  count: 2
  # A Secret of the type kubernetes.io/tls. Without it, the keys of HTTP clients cross the network in plain text.
  tlsSecret: ""
  # More options of txgate(8), for example [--max-transactions=32].
  options: []
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}
  spreadBy: kubernetes.io/hostname
  nodeSelector: {}
  tolerations: []

# The policies limit who can connect to the pods. Each list has peers as in the field "from" of a NetworkPolicy.
networkPolicy:
  enabled: true
  # These peers reach the replicas, the agents and txgate.
  applications:
    - podSelector:
        matchLabels: {txcoord-client: "true"}
  # These peers reach only txgate, for example Prometheus.
  monitors: []

# These objects need the Prometheus Operator.
monitoring:
  podMonitor: false
  # With gate.tlsSecret: how Prometheus verifies the certificate, as the field tlsConfig of a PodMonitor.
  tlsConfig: {}
  # The text of a PrometheusRule: --set-file monitoring.rules=contrib/monitoring/alerts.yml
  rules: ""
  # The labels by which your Prometheus selects both objects.
  labels: {}
