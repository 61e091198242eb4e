{{- if include "txcoord.enabled" . }}
{{- $name := .Values.cluster.name }}
# Applications mount this ConfigMap. Its keyring has only the public keys of the replicas, and ca.pem is the
# authority of the gateways.
apiVersion: v1
kind: ConfigMap
{{ include "txcoord.metadata" (dict "root" . "name" $name) }}
data:
  keyring: {{ .Values.cluster.keyring | quote }}
  endpoints: {{ .Values.cluster.endpoints | quote }}
  {{- with .Values.cluster.authority }}
  ca.pem: {{ quote . }}
  {{- end }}
{{- if hasKey .Values.cluster.sets (printf "%s-gate" $name) }}
{{- $service := .Values.gate.service }}
{{- $object := dict "root" . "name" (printf "%s-http" $name) "component" "gate" "annotations" $service.annotations }}
---
# Transactions over HTTP begin at this Service.
apiVersion: v1
kind: Service
{{ include "txcoord.metadata" $object }}
spec:
  type: {{ $service.type }}
  ipFamilyPolicy: PreferDualStack
  selector: {{- include "txcoord.selector" $object | nindent 4 }}
  ports:
    - {name: {{ include "txcoord.scheme" . }}, port: 7480}
{{- end }}
{{- if .Values.serviceAccount.create }}
{{- $account := include "txcoord.serviceAccount" . }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "txcoord.metadata" (dict "root" . "name" $account "annotations" .Values.serviceAccount.annotations) }}
{{- end }}
{{- range .Values.extraObjects }}
---
{{ tpl (toYaml .) $ }}
{{- end }}
{{- end }}
