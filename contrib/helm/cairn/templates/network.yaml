{{- $name := include "cairn.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  selector: {{- include "cairn.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.selector" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true {{- /* members must find each other to become ready */}}
  selector: {{- include "cairn.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
{{- $policy := .Values.networkPolicy | default dict }}
{{- if and (ne .Values.tls.mode "none") $policy.monitoring (not $policy.clients) }}
{{- fail "networkPolicy.monitoring creates a policy that would lock out all clients. List them in networkPolicy.clients." }}
{{- end }}
{{- if or (eq .Values.tls.mode "none") $policy.clients $policy.monitoring }}
{{- range dig "spec" "ingress" list (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name) }}
{{- if not (or .from $policy.clients) }}
{{- fail "The installed NetworkPolicy admits everyone, and this upgrade would lock out all clients. List them in networkPolicy.clients." }}
{{- end }}
{{- end }}
---
{{- /* Without TLS, nothing else protects the ports. A rule without `from` would admit everyone. */}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "cairn.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2379}]
      from:
        - podSelector: {{- /* the members and the Jobs */}}
            matchLabels: {{ omit (include "cairn.selector" . | fromYaml) "app.kubernetes.io/component" | toJson }}
        {{- range $policy.clients }}
        - {{ toJson . }}
        {{- end }}
    {{- with $policy.monitoring }}
    - ports: [{port: 2381}]
      from: {{ toJson . }}
    {{- end }}
    - ports: [{port: 2380}]
      from:
        - podSelector:
            matchLabels: {{- include "cairn.selector" . | nindent 14 }}
{{- end }}
