{{- $name := include "cairn.name" . }}
{{- $endpoints := printf "--endpoints=%s" (include "cairn.endpoints" .) }}
{{- if include "cairn.bootstraps" . }}
{{- /* Not a hook, which would deadlock with `helm install --wait`. No TTL, because a deleted Job may be created again. */}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bootstrap
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  activeDeadlineSeconds: 3600
  backoffLimit: 100
  template:
    {{- include "cairn.jobPod" (list . $endpoints "bootstrap" "--wait=1h") | nindent 4 }}
      restartPolicy: OnFailure
{{- end }}

{{- /*
The hooks fail if the new size would leave a member without a pod. An upgrade that does not shrink may go on without a response,
so that it can repair the cluster. A rollback may not: it can shrink, and it can bring back the bootstrap Job.
The first installation has nothing to check, and may lack the certificates. Argo CD would run the upgrade hook even then.
*/}}
{{- $installed := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $all := printf "%s,%s://%s:2379" $endpoints (include "cairn.scheme" .) (include "cairn.serviceHost" .) }}
{{- $isFirst := and (include "cairn.isFirst" .) (or .Release.IsUpgrade .Values.bootstrap) }}
{{- range $action := ternary (list "rollback") (list "rollback" "upgrade") (not (empty $isFirst)) }}
{{- $mayRepair := and (eq $action "upgrade") (ge (int (include "cairn.replicas" $)) (int $installed)) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $action }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "cairn.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: pre-{{ $action }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  activeDeadlineSeconds: 240
  backoffLimit: 0
  template:
    {{- $allow := printf "--allow-unreachable=%t" $mayRepair }}
    {{- $pod := include "cairn.jobPod" (list $ $all "member" "check" (include "cairn.join" $) $allow) | fromYaml }}
    {{- $_ := set $pod.spec "restartPolicy" "Never" }}
    {{- if eq $action "rollback" }}
    {{- /* A rollback renders nothing again. This key is gone after a recovery, so the pod then cannot start. */}}
    {{- $key := dict "name" (printf "%s-volumes" $name) "key" (printf "generation-%d" (int $.Values.storage.generation)) }}
    {{- $container := first $pod.spec.containers }}
    {{- $_ = set $container "env" (append ($container.env | default list) (dict "name" "GENERATION" "valueFrom" (dict "configMapKeyRef" $key))) }}
    {{- end }}
    {{- toYaml $pod | nindent 4 }}
{{- end }}
