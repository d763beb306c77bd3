{{- if eq .Values.tls.mode "cert-manager" }}
{{- $name := include "cairn.name" . }}
{{- $_ := required "Set tls.issuer.name to an issuer of cert-manager." .Values.tls.issuer.name }}
{{- /* The wildcard covers the members of any size. */}}
{{- $names := list "localhost" (printf "*.%s" (include "cairn.domain" .)) }}
{{- $addresses := list "127.0.0.1" }}
{{- range splitList "," (include "cairn.extraHosts" .) }}
{{- if regexMatch "^[0-9.]+$|:" . }}
{{- $addresses = append $addresses . }}
{{- else }}
{{- $names = append $names . }}
{{- end }}
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-member
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-member-tls
  issuerRef: {{ toJson .Values.tls.issuer }}
  commonName: cairn:member
  dnsNames: {{ toJson $names }}
  ipAddresses: {{ toJson $addresses }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-admin
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-admin-tls
  issuerRef: {{ toJson .Values.tls.issuer }}
  commonName: root
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
{{- end }}
