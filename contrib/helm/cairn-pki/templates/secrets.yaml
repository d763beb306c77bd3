{{- /* The files and lifetimes of `cairnctl pki init`. Every rendering has other keys. */}}
{{- if or .Release.IsUpgrade (lookup "v1" "ServiceAccount" .Release.Namespace "default") }}
{{- fail "An upgrade of this chart would replace the keys. Run `helm template` once, and create its output with kubectl." }}
{{- end }}
{{- $ca := genCAWithKey (print "cairn-client-ca-" (randNumeric 8)) 3650 (genPrivateKey "ecdsa") }}
{{- $peer := genCAWithKey (print "cairn-peer-ca-" (randNumeric 8)) 3650 (genPrivateKey "ecdsa") }}
{{- $admin := genSignedCertWithKey "root" nil nil 365 $ca (genPrivateKey "ecdsa") }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-pki
data:
  ca.crt: {{ b64enc $ca.Cert }}
  ca.key: {{ b64enc $ca.Key }}
  peer-ca.crt: {{ b64enc $peer.Cert }}
  peer-ca.key: {{ b64enc $peer.Key }}
  backup-auth.key: {{ randBytes 32 | sha256sum | b64enc }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-admin
data:
  admin.pem: {{ print $admin.Cert $admin.Key | b64enc }}
