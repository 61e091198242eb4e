{{- /* One StatefulSet has the replicas, one the agents of each database, and one the gateways. */}}
{{- if include "txcoord.enabled" . }}
{{- range $name, $set := .Values.cluster.sets }}
{{- $isReplica := eq $set.daemon "txcoord" }}
{{- $isGate := eq $set.daemon "txgate" }}
{{- $section := get (dict "txcoord" $.Values.replicas "txagent" $.Values.agents "txgate" $.Values.gate) $set.daemon }}
{{- $values := mergeOverwrite (deepCopy $.Values.pods) $section }}
{{- /* In the image, the id of each daemon's user is the number of its port. */}}
{{- $port := get (dict "txcoord" 7400 "txagent" 7410 "txgate" 7480) $set.daemon }}
{{- $component := $isReplica | ternary "replica" (trimPrefix (printf "%s-" $.Values.cluster.name) $name) }}
{{- $object := dict "root" $ "name" $name "component" $component }}
{{- $selector := include "txcoord.selector" $object | fromYaml }}
{{- with get $.Values.secrets $name }}
---
# One Secret has all files, so that a pod sees a new revision as a whole.
apiVersion: v1
kind: Secret
{{ include "txcoord.metadata" $object }}
data:
  {{- range $file, $text := . }}
  {{ $file }}: {{ b64enc $text }}
  {{- end }}
{{- end }}
---
apiVersion: v1
kind: Service
{{ include "txcoord.metadata" $object }}
spec:
  clusterIP: None
  # A replica is ready only after an election, and the election needs the names of the others. A pod that is stopping
  # needs its name until its transactions have ended.
  publishNotReadyAddresses: true
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    - {name: txcoord, port: {{ $port }}, appProtocol: tcp}
{{- if $values.podDisruptionBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "txcoord.metadata" $object }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "txcoord.metadata" $object }}
spec:
  serviceName: {{ $name }}
  replicas: {{ $set.count }}
  # The first replica is not ready before the others run, so the pods must not wait for each other to start.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      {{- $pod := dict "root" $ "component" $component "labels" $values.podLabels }}
      labels: {{- include "txcoord.podLabels" $pod | nindent 8 }}
      {{- $own := dict "checksum/config" $set.checksum "kubectl.kubernetes.io/default-container" $set.daemon }}
      annotations: {{- merge $own $values.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "txcoord.serviceAccount" $ }}
      automountServiceAccountToken: {{ $.Values.serviceAccount.automount }}
      enableServiceLinks: false
      {{- $user := $values.fixedUser | ternary (dict "runAsUser" $port "runAsGroup" $port "fsGroup" $port) dict }}
      securityContext: {{- mergeOverwrite $user $values.podSecurityContext | toYaml | nindent 8 }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . }}
        {{- end }}
      {{- end }}
      {{- if and $values.spreadBy (not $values.affinity.podAntiAffinity) }}
      {{- $rules := list (dict "topologyKey" $values.spreadBy "labelSelector" (dict "matchLabels" $selector)) }}
      {{- $_ := set $values.affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" $rules) }}
      {{- end }}
      {{- $fields := pick $values "affinity" "topologySpreadConstraints" "nodeSelector" "tolerations"
            "priorityClassName" "terminationGracePeriodSeconds" "initContainers" }}
      {{- range $field, $value := $fields }}
      {{- if $value }}{{ toYaml (dict $field $value) | nindent 6 }}{{ end }}
      {{- end }}
      {{- with $values.extraPodSpec }}{{ toYaml . | nindent 6 }}{{ end }}
      containers:
        - name: {{ $set.daemon }}
          image: {{ include "txcoord.image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          {{- if $isGate }}
          {{- include "txcoord.gate" $ | nindent 10 }}
          {{- else }}
          {{- include "txcoord.daemon" (dict "root" $ "daemon" $set.daemon) | nindent 10 }}
          {{- end }}
          securityContext: {{- toYaml $values.securityContext | nindent 12 }}
          resources: {{- toYaml $values.resources | nindent 12 }}
          ports:
            - {name: txcoord, containerPort: {{ $port }}}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if $isGate }}
            - {name: TXCOORD_KEY, value: /etc/txcoord/$(POD_NAME).key}
            {{- if eq (include "txcoord.scheme" $) "http" }}
            - {name: TXCOORD_PLAIN_TEXT, value: "1"}
            {{- end }}
            {{- end }}
            {{- with $values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          volumeMounts:
            - {name: config, mountPath: /etc/txcoord, readOnly: true}
            - {name: run, mountPath: /run/{{ $set.daemon }}}
            {{- if $isReplica }}
            - {name: data, mountPath: /var/lib/txcoord}
            {{- end }}
            {{- if $values.tlsSecret }}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            {{- end }}
            {{- with $values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with $values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        # The mode is 0440.
        - {name: config, secret: {secretName: {{ $name }}, defaultMode: 288}}
        - {name: run, emptyDir: {}}
        {{- with $values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ . }}, defaultMode: 288}}
        {{- end }}
        {{- with $values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- with $values.storage }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .annotations }}
        annotations: {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .size }}}
  {{- end }}
{{- end }}
{{- end }}
