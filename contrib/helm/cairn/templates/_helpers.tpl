{{/* The name of the StatefulSet and of the client Service. */}}
{{- define "cairn.name" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) (contains .Chart.Name .Release.Name) -}}
{{- $name = .Values.fullnameOverride | default $name -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) -}}
{{- fail (printf "%q cannot name a Service and a StatefulSet. Choose a release name that starts with a letter, has no dot and has at most 46 characters." $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* A value that also has a name in Bitnami's chart. The argument is a list: our value, its default, the other value, both names. */}}
{{- define "cairn.either" -}}
{{- $ours := index . 0 | toString }}{{ $other := index . 2 | default $ours | toString -}}
{{- if not (has $ours (list (index . 1) $other)) -}}
{{- fail (printf "%s differ. Set only the second, which the parent chart may read." (index . 3)) -}}
{{- end -}}
{{- $other -}}
{{- end -}}

{{- define "cairn.replicas" -}}
{{ include "cairn.either" (list .Values.replicas "3" .Values.replicaCount "replicas and replicaCount") }}
{{- end -}}

{{/* Selects the members, but not the pods of the Jobs. */}}
{{- define "cairn.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: member
{{- end -}}

{{- define "cairn.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "cairn.scheme" -}}
{{ ternary "http" "https" (eq .Values.tls.mode "none") }}
{{- end -}}

{{/* A member's host is its pod's name in this domain. */}}
{{- define "cairn.domain" -}}
{{ include "cairn.name" . }}-headless.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "cairn.serviceHost" -}}
{{ include "cairn.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The value of --join. */}}
{{- define "cairn.join" -}}
{{- range $i := until (int (include "cairn.replicas" $)) -}}
{{ if $i }},{{ end }}{{ include "cairn.name" $ }}-{{ $i }}.{{ include "cairn.domain" $ }}
{{- end -}}
{{- end -}}

{{/* The members' client URLs, separated by commas. */}}
{{- define "cairn.endpoints" -}}
{{- range $i, $host := splitList "," (include "cairn.join" .) -}}
{{ if $i }},{{ end }}{{ include "cairn.scheme" $ }}://{{ $host }}:2379
{{- end -}}
{{- end -}}

{{/* The hosts that a certificate needs besides the member's own, separated by commas. */}}
{{- define "cairn.extraHosts" -}}
{{- $name := include "cairn.name" . -}}
{{- $short := printf "%s.%s" $name .Release.Namespace -}}
{{ concat (list $name $short (printf "%s.svc" $short) (include "cairn.serviceHost" .)) .Values.tls.extraHosts | join "," }}
{{- end -}}

{{- define "cairn.pkiSecret" -}}
{{ .Values.tls.secret | default (printf "%s-pki" (include "cairn.name" .)) }}
{{- end -}}

{{- define "cairn.adminSecret" -}}
{{ .Values.tls.adminSecret | default (printf "%s-admin" (include "cairn.name" .)) }}
{{- end -}}

{{/* The volume claims that exist already, as a JSON object of names and pod numbers. Empty without access to the cluster. */}}
{{- define "cairn.claims" -}}
{{- $claims := dict -}}
{{- $prefix := printf "data-%s-" (include "cairn.name" .) -}}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "").items -}}
{{- if regexMatch (printf "^%s[0-9]+$" $prefix) .metadata.name -}}
{{- $_ := set $claims .metadata.name (trimPrefix $prefix .metadata.name | atoi) -}}
{{- end -}}
{{- end -}}
{{- toJson $claims -}}
{{- end -}}

{{/* Not empty at the first installation, which for a subchart may be an upgrade of its parent. */}}
{{- define "cairn.isFirst" -}}
{{- $record := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-volumes" (include "cairn.name" .)) -}}
{{- if and (or .Release.IsInstall (not $record)) (not (include "cairn.claims" . | fromJson)) }}true{{ end -}}
{{- end -}}

{{/* Not empty if this revision has the bootstrap Job. */}}
{{- define "cairn.bootstraps" -}}
{{- /* The removed value backup.restore shows that data is expected. */ -}}
{{- if and .Values.bootstrap (eq (toString (.Values.backup.restore | default "refuse")) "refuse") }}{{ include "cairn.isFirst" . }}{{ end -}}
{{- end -}}

{{/* The fields that the pods of the members and of the Jobs share. */}}
{{- define "cairn.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false {{- /* a Service named cairn or etcd would add variables that look like settings */}}
securityContext:
  {{- $fixed := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" }}
  {{- $given := omit (.Values.podSecurityContext | default dict) "enabled" }}
  {{- merge $fixed $given (dict "seccompProfile" (dict "type" "RuntimeDefault")) | toYaml | nindent 2 }}
imagePullSecrets:
  {{- range concat .Values.image.pullSecrets ((.Values.global).imagePullSecrets | default list) }}
  - {{ ternary (dict "name" .) . (kindIs "string" .) | toJson }}
  {{- else }} []
  {{- end }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ . | quote }}
{{- end }}
{{- end -}}

{{- define "cairn.container" -}}
image: "{{ with (.Values.global).imageRegistry | default .Values.image.registry }}{{ . }}/{{ end }}{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{/* The variables with which cairnctl acts as root. They refer to the volume of cairn.adminVolume. */}}
{{- define "cairn.adminEnv" -}}
{{- if ne .Values.tls.mode "none" -}}
- {name: ETCDCTL_CACERT, value: /etc/cairn/admin/ca.crt}
- {name: ETCDCTL_CERT, value: /etc/cairn/admin/tls.crt}
- {name: ETCDCTL_KEY, value: /etc/cairn/admin/tls.key}
{{- else if .Values.rootPasswordSecret -}}
- {name: ETCDCTL_USER, value: root}
- name: ETCDCTL_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ .Values.rootPasswordSecret | quote }}, key: password}
{{- end -}}
{{- end -}}

{{- define "cairn.adminVolume" -}}
- name: admin
  projected:
    defaultMode: 0440
    sources:
      {{- if eq .Values.tls.mode "pki" }}
      - secret:
          name: {{ include "cairn.pkiSecret" . | quote }}
          items: [{key: ca.crt, path: ca.crt}]
      - secret:
          name: {{ include "cairn.adminSecret" . | quote }}
          items: [{key: admin.pem, path: tls.crt}, {key: admin.pem, path: tls.key}]
      {{- else }}
      - secret: {name: {{ include "cairn.name" . }}-admin-tls}
      {{- end }}
{{- end -}}

{{/* The pod template of a Job that runs cairnctl. The argument is a list: the root context, and cairnctl's arguments. */}}
{{- define "cairn.jobPod" -}}
{{- $args := rest . -}}
{{- with first . -}}
metadata:
  labels: {{- merge (include "cairn.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 4 }}
  annotations: {{ toJson .Values.podAnnotations }}
spec:
  {{- include "cairn.pod" . | nindent 2 }}
  containers:
    - name: cairnctl
      {{- include "cairn.container" . | nindent 6 }}
      command: [/usr/bin/cairnctl]
      args: {{ toJson $args }}
      resources:
        requests: {cpu: 10m, memory: 64Mi}
        limits: {memory: 64Mi}
      {{- with include "cairn.adminEnv" . }}
      env: {{- . | nindent 8 }}
      {{- end }}
  {{- if ne .Values.tls.mode "none" }}
      volumeMounts:
        - {name: admin, mountPath: /etc/cairn/admin, readOnly: true}
  volumes: {{- include "cairn.adminVolume" . | nindent 4 }}
  {{- end }}
{{- end -}}
{{- end -}}
