{{- $name := .Release.Name }}
{{- $endpoints := list }}
{{- range $ordinal, $_ := .Values.replicas.numbers }}
{{- $endpoints = append $endpoints (include "txcoord.replica" (list $ $ordinal)) }}
{{- end }}
# Each pod has a file of its own, so a new number or a further replica changes no StatefulSet, and restarts no pod.
# Applications can mount this ConfigMap, too: it has no secrets.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "txcoord.labels" . | nindent 4 }}
data:
  keyring: {{ .Values.keyring | quote }}
  endpoints: {{ join "," $endpoints }}
  client.cfg: |
    coordinator = {{ join "," $endpoints }}
    keyring = ${CONFIG_DIR}/keyring

  {{- $founders := int .Values.replicas.founders }}
  {{- range $ordinal, $number := .Values.replicas.numbers }}
  {{- $number = int $number }}
  {{- $joins := gt $number $founders }}
  {{- if and (not $joins) (ne $number (add1 $ordinal | int)) }}
  {{- fail (printf "replicas.numbers: the number %d belongs to the pod %s-%d" $number $name (sub $number 1)) }}
  {{- end }}
  {{- include "txcoord.requireKey" (list $ (printf "replica %d" $number) (index $endpoints $ordinal)) }}

  {{- /* A replica that joins lists the others. A founder lists the founders, whatever has become of them. */}}
  {{- $members := list }}
  {{- range $other, $its := $joins | ternary $.Values.replicas.numbers (untilStep 1 (add1 $founders | int) 1) }}
  {{- if or (not $joins) (ne $other $ordinal) }}
  {{- $members = append $members (printf "%d %s" (int $its) (include "txcoord.replica" (list $ $other))) }}
  {{- end }}
  {{- end }}

  {{- /* Each number has its own directory, so a new number begins with an empty log, and deletes nothing. */}}
  {{- $own := dict
        "coordinator" (dict
          "replica" $number
          "listen" (list "tcp://*:7400" "ipc:///run/txcoord/socket")
          "advertise" (index $endpoints $ordinal)
          "key" (printf "/run/keys/%d.key" $ordinal)
          "keyring" "/etc/txcoord/keyring"
          "watch_keyring" true)
        "group" (dict "member" $members "join" $joins "init" true)
        "log" (dict "directory" (printf "/var/lib/txcoord/log-%d" $number)) }}
  {{ $name }}-{{ $ordinal }}.cfg: |
    {{- mergeOverwrite (deepCopy $.Values.replicas.settings) $own | include "txcoord.cfg" | replace "\n" "\n    " }}
  {{- end }}

  {{- range $database, $section := .Values.databases }}
  {{- /* The pattern finds a key "password", the same word in a connection string, and a password in a URL. */}}
  {{- if regexMatch `password"?\s*[=:]|://[^/@]*:[^/@"]*@` (toJson $section) }}
  {{- fail (printf "databases.%s has a password, which applications could read: use password_file" $database) }}
  {{- end }}
  {{- $set := printf "%s-agent-%s" $name (replace "_" "-" $database) }}
  {{- range $ordinal := until (int $.Values.agents.count) }}
  {{- $agent := printf "%s-%d" $database $ordinal }}
  {{- $endpoint := printf "tcp://%s:7410" (include "txcoord.host" (list $ $set $ordinal)) }}
  {{- include "txcoord.requireKey" (list $ (printf "agent %s" $agent) $endpoint) }}
  {{- $own := dict
        "agent" (dict
          "name" $agent
          "cluster" $.Values.cluster
          "listen" (list "tcp://*:7410" "ipc:///run/txagent/socket")
          "advertise" $endpoint
          "coordinator" $endpoints
          "key" (printf "/run/keys/%d.key" $ordinal)
          "keyring" "/etc/txcoord/keyring"
          "watch_keyring" true)
        "rm" (dict $database $section) }}
  {{ $set }}-{{ $ordinal }}.cfg: |
    {{- mergeOverwrite (deepCopy $.Values.agents.settings) $own | include "txcoord.cfg" | replace "\n" "\n    " }}
  {{- end }}
  {{- end }}
