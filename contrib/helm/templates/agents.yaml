{{- /* An agent is never a sidecar of an application, because it must finish the transactions of one that has died. */}}
{{- $values := .Values.agents }}
{{- range $database, $section := .Values.databases }}
{{- $component := printf "agent-%s" (replace "_" "-" $database) }}
{{- $name := printf "%s-%s" $.Release.Name $component }}
{{- $set := dict "root" $ "name" $name "component" $component "count" (empty $.Values.cluster | ternary 0 $values.count)
      "port" 7410 "user" 7410 "socket" "--agent=ipc:///run/txagent/socket" "values" $values }}
---
{{ include "txcoord.set" $set }}
      annotations:
        checksum/settings: {{ list $.Values.cluster $values.settings $section | toJson | sha256sum }}
    spec:
      {{- include "txcoord.pod" $set | nindent 6 }}
      containers:
        - name: txagent
          command: [txagent, --config, /etc/txcoord/$(POD_NAME).cfg]
          {{- include "txcoord.container" $set | nindent 10 }}
          {{- include "txcoord.probes" $set | nindent 10 }}
          volumeMounts:
            - {name: config, mountPath: /etc/txcoord, readOnly: true}
            - {name: keys, mountPath: /run/keys, readOnly: true}
            - {name: socket, mountPath: /run/txagent}
      volumes:
        - {name: config, configMap: {name: {{ $.Release.Name }}}}
        - {name: keys, secret: {secretName: {{ $name }}, defaultMode: 0440}}
        - {name: socket, emptyDir: {}}
{{- end }}
