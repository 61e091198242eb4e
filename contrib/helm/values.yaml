# doc/operations/kubernetes.md has the procedures.
#
# These values say how Kubernetes runs the pods. txcoord's own settings, its databases and the numbers of pods are in
# the cluster's description, cluster.cfg. From that, txctl writes the next two values into files of their own.

# From values.json. It has the name and the namespace of all objects, and no secrets.
cluster: {}
# From secrets.json. Without this file, you create the Secrets yourself.
secrets: {}

# For the condition of a parent chart. With false, this chart has no objects.
enabled: true

image:
  # No image is published: build contrib/container/Containerfile, and push it to your registry.
  repository: txcoord
  # The default is the chart's appVersion. A digest (sha256:...) outranks the tag.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# For all objects. The pods get these labels, too.
commonLabels: {}
commonAnnotations: {}

# txcoord does not use the API of Kubernetes. The account is for workload identity, and for further containers.
serviceAccount:
  create: true
  # The default is the cluster's name, or "default" if the chart creates no account.
  name: ""
  annotations: {}
  automount: false

# How long the cluster's DNS keeps an answer. A restarted pod has a new address, so it counts as ready only after this
# time. Otherwise an upgrade would stop the next pod while nobody can reach this one.
dnsCacheSeconds: 30

# For all pods. The sections replicas, agents and gate can have each of these keys, and then outrank this one.
pods:
  podLabels: {}
  podAnnotations: {}
  # No two pods of a StatefulSet share a value of this label of the nodes, so topology.kubernetes.io/zone needs a zone
  # for each. With "", they may run on one node. A podAntiAffinity in `affinity` replaces this rule.
  spreadBy: kubernetes.io/hostname
  affinity: {}
  topologySpreadConstraints: []
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  # An agent or a gateway gives its open transactions 60 s.
  terminationGracePeriodSeconds: 90
  # With false, the platform must assign runAsUser and fsGroup, as OpenShift does.
  fixedUser: true
  podSecurityContext:
    runAsNonRoot: true
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  securityContext:
    allowPrivilegeEscalation: false
    readOnlyRootFilesystem: true
    capabilities: {drop: [ALL]}
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  # A database's proxy must outlive the agent: list it in initContainers, with restartPolicy: Always.
  extraContainers: []
  initContainers: []
  podDisruptionBudget: true
  # Further fields of the pod's spec, such as hostAliases or dnsConfig.
  extraPodSpec: {}

replicas:
  # Kubernetes cannot change this for a StatefulSet that exists.
  storage:
    size: 2Gi
    # The default is the default class. The volumes must honour fsync.
    className: ""
    annotations: {}
  resources:
    requests: {cpu: 250m, memory: 256Mi}
    limits: {memory: 4Gi}

agents:
  resources:
    requests: {cpu: 250m, memory: 128Mi}
    limits: {memory: 4Gi}

# txgate serves transactions over HTTP, the console and the metrics.
gate:
  # A Secret of the type kubernetes.io/tls. It takes the place of the certificates from txctl. It must be valid for
  # the Service's name, and for *.txcoord-gate.NAMESPACE.svc.cluster.local. After a renewal, restart the gateways.
  tlsSecret: ""
  # More options of txgate(8), for example [--host=gate.example].
  options: []
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 1Gi}

# Further objects of the release, such as a CronJob for backups. They can contain templates.
extraObjects: []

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
