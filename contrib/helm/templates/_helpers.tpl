{{/* Is empty if the chart is disabled. Fails unless the values of txctl fit the release. */}}
{{- define "txcoord.enabled" -}}
{{- if .Values.enabled }}
{{- if not .Values.cluster.sets }}
{{- fail "the value cluster is missing: run txctl init --kubernetes, and give its values.json to helm" }}
{{- else if ne .Values.cluster.namespace .Release.Namespace }}
{{- fail (printf "the keys were made for another namespace: give --namespace %s" .Values.cluster.namespace) }}
{{- else }}true{{ end }}
{{- end }}
{{- end }}

{{/* Is the scheme of txgate's URLs. Fails if the values come from a txctl that has not asked for the choice. */}}
{{- define "txcoord.scheme" -}}
{{- if or .Values.gate.tlsSecret (eq (.Values.cluster.gateTransport | default "") "tls") }}https
{{- else if .Values.cluster.gateTransport }}http
{{- else }}{{ fail "txgate needs TLS, or the choice of plain text: run txctl apply, and take its steps" }}{{ end }}
{{- end }}

{{/* The next three templates take a dict: root (the chart's context), and component unless it is about all pods. */}}
{{- define "txcoord.selector" -}}
app.kubernetes.io/name: txcoord
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .component }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{/* The dict can have further labels. A pod has no label with a version, which would restart it for each new chart. */}}
{{- define "txcoord.podLabels" -}}
{{ merge (include "txcoord.selector" . | fromYaml) (.labels | default dict) .root.Values.commonLabels | toYaml }}
{{- end }}

{{/* The dict has the object's name, and can have further labels and annotations. */}}
{{- define "txcoord.metadata" -}}
{{- $release := dict
      "app.kubernetes.io/version" .root.Chart.AppVersion
      "app.kubernetes.io/managed-by" .root.Release.Service
      "helm.sh/chart" (printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_") -}}
metadata:
  name: {{ .name }}
  namespace: {{ .root.Release.Namespace }}
  labels: {{- merge (include "txcoord.podLabels" . | fromYaml) $release | toYaml | nindent 4 }}
  {{- with merge dict (.annotations | default dict) .root.Values.commonAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{- define "txcoord.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary .Values.cluster.name "default") }}
{{- end }}

{{- define "txcoord.image" -}}
{{ .Values.image.repository }}
{{- with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}
{{- end }}

{{/* The command and the probes of a replica or an agent. Takes a dict with root and daemon. */}}
{{- define "txcoord.daemon" -}}
{{- /* A probe uses no key, so that it passes even if the keyring is not valid. */}}
{{- $txctl := printf "env, TXCOORD_KEY=, txctl, -C, \"ipc:///run/%s/socket\"" .daemon -}}
command: [{{ .daemon }}, --config, /etc/txcoord/$(POD_NAME).cfg]
# A daemon does not answer while it reads its log.
startupProbe:
  exec: {command: [{{ $txctl }}, alive]}
  periodSeconds: 2
  timeoutSeconds: 10
  failureThreshold: 300
# This probe needs no leader and no database. Otherwise the loss of a majority would restart the remaining pods.
livenessProbe:
  exec: {command: [{{ $txctl }}, alive]}
  timeoutSeconds: 10
readinessProbe:
  exec: {command: [{{ $txctl }}, ready]}
  initialDelaySeconds: {{ .root.Values.dnsCacheSeconds }}
  periodSeconds: 5
  timeoutSeconds: 10
{{- end }}

{{/* The same for txgate. Takes the chart's context. */}}
{{- define "txcoord.gate" -}}
{{- $service := printf "%s-http" .Values.cluster.name }}
{{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.cluster.domain }}
{{- $scheme := include "txcoord.scheme" . -}}
command:
  - txgate
  - --listen=*:7480
  # A transaction lives in one txgate, so its URL names the pod.
  - --url={{ $scheme }}://$(POD_NAME).{{ .Values.cluster.name }}-gate.{{ $domain }}:7480
  - --host={{ $service }}
  - --host={{ $service }}.{{ .Release.Namespace }}
  - --host={{ $service }}.{{ .Release.Namespace }}.svc
  - --host={{ $service }}.{{ $domain }}
  {{- range splitList "," (.Values.cluster.gateNames | default "") | compact }}
  - {{ printf "--host=%s" . | quote }}
  {{- end }}
  {{- if .Values.gate.tlsSecret }}
  - --tls-cert=/run/tls/tls.crt
  - --tls-key=/run/tls/tls.key
  {{- else if eq $scheme "https" }}
  - --tls-cert=/etc/txcoord/$(POD_NAME)-tls.pem
  - --tls-key=/etc/txcoord/$(POD_NAME)-tls.key
  {{- end }}
  {{- range .Values.gate.options }}
  - {{ quote . }}
  {{- end }}
# The Service sends new connections to a deleted pod until each node has heard of the deletion.
lifecycle:
  preStop: {exec: {command: [sleep, "5"]}}
livenessProbe:
  httpGet: {path: /healthz, port: 7480, scheme: {{ upper $scheme }}}
  timeoutSeconds: 10
readinessProbe:
  httpGet: {path: /readyz, port: 7480, scheme: {{ upper $scheme }}}
  initialDelaySeconds: {{ .Values.dnsCacheSeconds }}
  periodSeconds: 5
  timeoutSeconds: 10
{{- end }}
