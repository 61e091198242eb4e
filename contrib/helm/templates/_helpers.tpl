{{/*
A "set" describes one StatefulSet, with its headless Service and its disruption budget. It is a dict of:
root (the chart's context), name, component, count, port, and values (the section of the values with its resources).
*/}}

{{- define "txcoord.labels" -}}
app.kubernetes.io/name: txcoord
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "txcoord.selector" -}}
{{ include "txcoord.labels" .root }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* The DNS name of a pod. Takes a list: the chart's context, the StatefulSet's name, and the ordinal. */}}
{{- define "txcoord.host" -}}
{{- $root := index . 0 }}{{ $name := index . 1 -}}
{{ $name }}-{{ index . 2 }}.{{ $name }}.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* The endpoint of a replica. Takes a list: the chart's context, and the ordinal. */}}
{{- define "txcoord.replica" -}}
tcp://{{ include "txcoord.host" (list (first .) (first .).Release.Name (last .)) }}:7400
{{- end }}

{{/* Writes a dict in the syntax of txcoord.cfg(5). A list repeats its key. */}}
{{- define "txcoord.cfg" -}}
{{- range $key, $value := . }}
{{- if kindIs "map" $value }}
{{ $key }}{{ include "txcoord.cfg" $value | replace "\n" "\n    " }}
{{- else }}
{{- range kindIs "slice" $value | ternary $value (list $value) }}
{{- $quote := contains "\"" (toString .) | ternary "'" "\"" }}
{{ $key }} = {{ if kindIs "string" . }}{{ $quote }}{{ . }}{{ $quote }}{{ else }}{{ int64 . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Fails unless the keyring has a daemon's line. Takes a list: the chart's context, "ROLE NAME", an endpoint. */}}
{{- define "txcoord.requireKey" -}}
{{- $owner := index . 1 }}{{ $endpoint := index . 2 }}
{{- $line := printf `(?m)^\S{40} +%s .*at=(\S*,)?%s(,|\s|$)` $owner (regexQuoteMeta $endpoint) }}
{{- if not (regexMatch $line (first .).Values.keyring) }}
{{- fail (printf "the keyring needs a line for %q with at=%s: see doc/operations/kubernetes.md" $owner $endpoint) }}
{{- end }}
{{- end }}

{{/* The Service, the disruption budget, and the StatefulSet up to its pod's labels. Takes a set. */}}
{{- define "txcoord.set" -}}
{{- /* The API server would accept a longer name, but the labels of its pods would be too long. */}}
{{- if gt (len .name) 52 }}
{{- fail (printf "%s has more than 52 characters: choose a shorter name for the release or the database" .name) }}
{{- end -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ .name }}
  labels: {{- include "txcoord.selector" . | nindent 4 }}
spec:
  clusterIP: None
  # A replica is ready only after an election, and the election needs the names of the others. A pod that is stopping
  # needs its name until its transactions have ended.
  publishNotReadyAddresses: true
  selector: {{- include "txcoord.selector" . | nindent 4 }}
  ports:
    - {name: txcoord, port: {{ .port }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  labels: {{- include "txcoord.selector" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "txcoord.selector" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .name }}
  labels: {{- include "txcoord.selector" . | nindent 4 }}
spec:
  serviceName: {{ .name }}
  replicas: {{ .count }}
  # The first replica is not ready before the others run, so the pods must not wait for each other to start.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "txcoord.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "txcoord.selector" . | nindent 8 }}
{{- end }}

{{/* The fields that all pods have. Takes a set, with the id of its user in "user". */}}
{{- define "txcoord.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- /* An agent or a gate gives its open transactions 60 s. */}}
terminationGracePeriodSeconds: 90
securityContext:
  runAsNonRoot: true
  runAsUser: {{ .user }}
  runAsGroup: {{ .user }}
  fsGroup: {{ .user }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- if .values.spreadBy }}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: {{ .values.spreadBy }}
        labelSelector:
          matchLabels: {{- include "txcoord.selector" . | nindent 12 }}
{{- end }}
{{- end }}

{{/* The fields that all containers have. Takes a set. */}}
{{- define "txcoord.container" -}}
image: {{ .root.Values.image.repository }}:{{ .root.Values.image.tag | default .root.Chart.AppVersion }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
resources: {{- toYaml .values.resources | nindent 2 }}
ports:
  - {name: txcoord, containerPort: {{ .port }}}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - {name: TXCOORD_CONFIG, value: /etc/txcoord/client.cfg}
{{- end }}

{{/* The probes of a replica or an agent. Takes a set, with txctl's option for its socket in "socket". */}}
{{- define "txcoord.probes" -}}
# A daemon does not answer while it reads its log.
startupProbe:
  exec: {command: [txctl, alive, {{ quote .socket }}]}
  periodSeconds: 2
  timeoutSeconds: 10
  failureThreshold: 300
# This probe needs no leader and no database. Otherwise the loss of a majority would restart the remaining pods.
livenessProbe:
  exec: {command: [txctl, alive, {{ quote .socket }}]}
  periodSeconds: 10
  timeoutSeconds: 10
  failureThreshold: 3
readinessProbe:
  exec: {command: [txctl, ready, {{ quote .socket }}]}
  initialDelaySeconds: {{ .root.Values.dnsCacheSeconds }}
  periodSeconds: 5
  timeoutSeconds: 10
  failureThreshold: 3
{{- end }}

{{/* The volume of a log. Takes a dict with size and className. */}}
{{- define "txcoord.claim" -}}
volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      accessModes: [ReadWriteOnce]
      {{- with .className }}
      storageClassName: {{ . }}
      {{- end }}
      resources:
        requests: {storage: {{ .size }}}
{{- end }}
