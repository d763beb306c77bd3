{{- /* Refuses those values of a parent chart, written for Bitnami's chart, that it would be wrong to ignore. */}}
{{- $auth := .Values.auth | default dict }}
{{- $rbac := $auth.rbac | default dict }}
{{- if or $rbac.create $rbac.enabled $rbac.rootPassword ($auth.token).enabled (not (dig "allowNoneAuthentication" true $rbac)) }}
{{- fail "The chart does not set up authentication. Switch off auth.rbac and auth.token, and follow docs/how-to/authentication.md." }}
{{- end }}
{{- if and (eq .Values.tls.mode "none") (or .Values.tls.secret .Values.tls.adminSecret .Values.tls.issuer.name ($auth.tls).existingSecret ($auth.tls).enabled (.Values.client).secureTransport (.Values.peer).secureTransport) }}
{{- fail "tls.secret, tls.adminSecret, tls.issuer, auth.tls and secureTransport need TLS. Set tls.mode to pki or cert-manager." }}
{{- end }}
{{- if regexMatch "(bitnami|bitnamilegacy|milvusdb)/etcd$" .Values.image.repository }}
{{- fail (printf "%s is the parent chart's image of etcd. Set image.registry, image.repository and image.tag to Cairn's." .Values.image.repository) }}
{{- end }}
