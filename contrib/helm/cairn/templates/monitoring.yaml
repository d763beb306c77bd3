{{- if and .Values.monitoring.enabled (.Capabilities.APIVersions.Has "monitoring.coreos.com/v1") }}
{{- $name := include "cairn.name" . }}
{{- $labels := merge (include "cairn.labels" . | fromYaml) .Values.monitoring.labels }}
{{- /* The rules identify a cluster by its job, which must contain "cairn". */}}
{{- $job := printf "cairn/%s/%s" .Release.Namespace $name }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "cairn.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
---
{{- /* A missing pod has no series `up`, so two rules compare with the size. The others are limited to this release. */}}
{{- $zero := printf "label_replace(vector(0), 'job', '%s', '', '')" $job }}
{{- $up := printf "(sum by (job) (up{job='%s'}) or %s)" $job $zero }}
{{- $size := int (include "cairn.replicas" $) }}
{{- $own := dict "etcdMembersDown" (printf "%d - %s > 0" $size $up) "etcdInsufficientMembers" (printf "%s < %d" $up (add1 (div $size 2))) }}
{{- $rules := .Files.Get "alerts.yml" | required "The chart lacks alerts.yml. Copy it with `cp -rL`, which follows that link." | fromYaml }}
{{- range $rules.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (get $own .alert | default (printf "(%s) and on (job) %s" .expr $zero)) }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
