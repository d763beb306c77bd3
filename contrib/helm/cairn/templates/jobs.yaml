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
Fails if the new size would leave a member without a pod. It passes if no member responds, so that the cluster can be repaired,
except for an upgrade that shrinks, and for a rollback that would bring back the bootstrap Job.
*/}}
{{- $installed := dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- $all := printf "%s,%s://%s:2379" $endpoints (include "cairn.scheme" .) (include "cairn.serviceHost" .) }}
{{- range $action := list "upgrade" "rollback" }}
{{- $mayRepair := ternary (ge (int $.Values.replicas) (int $installed)) (not (include "cairn.bootstraps" $)) (eq $action "upgrade") }}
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
    {{- include "cairn.jobPod" (list $ $all "member" "check" (include "cairn.join" $) $allow) | nindent 4 }}
      restartPolicy: Never
{{- end }}
