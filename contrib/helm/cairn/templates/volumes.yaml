{{- /* Records what the volumes hold, and refuses values that do not fit them. Like the claims, it survives `helm uninstall`. */}}
{{- $name := printf "%s-volumes" (include "cairn.name" .) }}
{{- $claims := include "cairn.claims" . | fromJson }}
{{- $identity := printf "tls.mode=%s clusterDomain=%s" .Values.tls.mode .Values.clusterDomain }}
{{- $generation := int .Values.storage.generation }}
{{- with and $claims (lookup "v1" "ConfigMap" .Release.Namespace $name).data }}
{{- if ne .identity $identity }}
{{- fail (printf "The volumes were created with %s, and the members would lose contact if that changed. Keep those values, or migrate to a new release." .identity) }}
{{- end }}
{{- if gt (atoi .generation) $generation }}
{{- fail (printf "The members would return to the data from before a recovery. Set storage.generation to %s." .generation) }}
{{- end }}
{{- end }}
{{- range $claim, $number := $claims }}
{{- if and $.Release.IsInstall (ge (int $number) (int (include "cairn.replicas" $))) }}
{{- fail (printf "The volume claim %s belongs to a larger cluster. Install with the earlier value of replicas, or delete the claim if its member was removed." $claim) }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  identity: {{ $identity | quote }}
  generation: "{{ $generation }}"
  generation-{{ $generation }}: current {{- /* for the rollback hook in jobs.yaml */}}
