{{- if include "txcoord.enabled" . }}
{{- $object := dict "root" . "name" .Values.cluster.name "labels" .Values.monitoring.labels }}
{{- if .Values.monitoring.podMonitor }}
{{- if not (hasKey .Values.cluster.sets (printf "%s-gate" .Values.cluster.name)) }}
{{- fail "monitoring.podMonitor needs txgate, which serves the metrics: raise kubernetes/gates in cluster.cfg" }}
{{- end }}
---
# Each txgate reports the whole cluster, also while it is not ready.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
{{ include "txcoord.metadata" $object }}
spec:
  selector:
    matchLabels: {{- include "txcoord.selector" (dict "root" . "component" "gate") | nindent 6 }}
  podMetricsEndpoints:
    - port: txcoord
      path: /metrics
      {{- if eq (include "txcoord.scheme" .) "https" }}
      {{- $authority := dict "configMap" (dict "name" .Values.cluster.name "key" "ca.pem") }}
      {{- $own := dict "ca" $authority "serverName" (printf "%s-http" .Values.cluster.name) }}
      scheme: https
      tlsConfig: {{- empty .Values.gate.tlsSecret | ternary $own .Values.monitoring.tlsConfig | toYaml | nindent 8 }}
      {{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "txcoord.metadata" $object }}
spec: {{- nindent 2 . }}
{{- end }}
{{- end }}
