{{- with .Values.networkPolicy }}
{{- if and .enabled (include "txcoord.enabled" $) -}}
# Connections out of the pods are not limited, because the chart does not know where the databases are.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "txcoord.metadata" (dict "root" $ "name" $.Values.cluster.name) }}
spec:
  podSelector:
    matchLabels: {{- include "txcoord.selector" (dict "root" $) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7400}, {port: 7410}]
      from:
        - podSelector:
            matchLabels: {{- include "txcoord.selector" (dict "root" $) | nindent 14 }}
    {{- /* A rule with an empty list of peers would admit everybody, so it is left out. */}}
    {{- with .applications }}
    - ports: [{port: 7400}, {port: 7410}, {port: 7480}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with .monitors }}
    - ports: [{port: 7480}]
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
{{- end }}
