{{- $name := include "cairn.name" . }}
{{- $scheme := include "cairn.scheme" . }}
{{- $mode := .Values.tls.mode }}

{{- $env := dict "ETCD_NAME" "$(POD_NAME)" "CAIRN_JOIN" (include "cairn.join" .) "ETCD_DATA_DIR" (printf "/var/lib/cairn/%d" (int .Values.storage.generation)) }}
{{- $_ := set $env "ETCD_LISTEN_METRICS_URLS" "http://0.0.0.0:2381" }}
{{- if eq $mode "none" }}
{{- $_ = set $env "CAIRN_PEER_ALLOW_INSECURE_EXTENSIONS" "true" }}
{{- else }}
{{- /* A restarted pod has a new address before DNS shows it. */}}
{{- $_ = set $env "ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION" "true" }}
{{- end }}
{{- if eq $mode "pki" }}
{{- $_ = merge $env (dict "CAIRN_PKI_DIR" "/etc/cairn/tls" "CAIRN_PKI_EXTRA_HOSTS" (include "cairn.extraHosts" .)) }}
{{- else if eq $mode "cert-manager" }}
{{- range list "ETCD_" "ETCD_PEER_" }}
{{- $_ = set $env (print . "CERT_FILE") "/etc/cairn/tls/tls.crt" }}
{{- $_ = set $env (print . "KEY_FILE") "/etc/cairn/tls/tls.key" }}
{{- $_ = set $env (print . "TRUSTED_CA_FILE") "/etc/cairn/tls/ca.crt" }}
{{- $_ = set $env (print . "CLIENT_CERT_AUTH") "true" }}
{{- end }}
{{- $_ = set $env "ETCD_PEER_CERT_ALLOWED_CN" "cairn:member" }}
{{- end }}
{{- with .Values.backup.to }}
{{- $_ = set $env "CAIRN_BACKUP_TO" . }}
{{- if not $.Values.settings.CAIRN_STANDBY_OF }} {{- /* an empty standby copies its source instead */}}
{{- end }}
{{- end }}
{{- $settings := dict }}
{{- range .Values.extraEnvVars }}
{{- $_ = set $settings .name .value }}
{{- end }}
{{- range $key, $value := .Values.settings }}
{{- $_ = set $settings $key $value }}
{{- end }}
{{- /* The default is repeated here, because --reuse-values keeps the defaults of an older chart. */}}
{{- $retention := ternary .Values.autoCompactionRetention "1h" (hasKey .Values "autoCompactionRetention") }}
{{- if and $retention (not (pick $settings "ETCD_AUTO_COMPACTION_RETENTION" "CAIRN_STANDBY_OF")) }}
{{- $_ = merge $settings (dict "ETCD_AUTO_COMPACTION_RETENTION" $retention "ETCD_AUTO_COMPACTION_MODE" (.Values.autoCompactionMode | default "periodic")) }}
{{- if and (eq $settings.ETCD_AUTO_COMPACTION_MODE "revision") (regexMatch "[hms]" (toString $retention)) }}
{{- fail (printf "The compaction mode is revision, so %v would never compact. Set autoCompactionRetention to a number of revisions." $retention) }}
{{- end }}
{{- end }}
{{- range $key, $value := $settings }}
{{- if hasKey $env $key }}
{{- fail (printf "The chart sets %s itself. Remove it from settings." $key) }}
{{- end }}
{{- $_ = set $env $key $value }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  replicas: {{ int (include "cairn.replicas" $) }}
  serviceName: {{ $name }}-headless
  podManagementPolicy: Parallel {{- /* no member is ready before a majority runs */}}
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "cairn.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "cairn.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "cairn.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      affinity:
        {{- range $kind, $rules := .Values.affinity }}
        {{ $kind }}: {{ toJson $rules }}
        {{- end }}
        {{- if not (hasKey (.Values.affinity | default dict) "podAntiAffinity") }}
        podAntiAffinity:
          {{- $members := dict "matchLabels" (include "cairn.selector" . | fromYaml) }}
          {{- $node := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $members }}
          {{- $zone := dict "topologyKey" "topology.kubernetes.io/zone" "labelSelector" $members }}
          {{- if and (eq .Values.antiAffinity "required") (ne (toString .Values.podAntiAffinityPreset) "soft") }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $node }}]
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {{ toJson $node }}}
            - {weight: 50, podAffinityTerm: {{ toJson $zone }}}
        {{- end }}
      containers:
        - name: cairn
          {{- include "cairn.container" . | nindent 10 }}
          command: [/usr/bin/cairn] {{- /* no flags, because `cairnctl restore` sees only the environment */}}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            {{- range $key, $value := $env }}
            - name: {{ $key | quote }}
              value: {{ ternary $value (toJson $value) (kindIs "string" $value) | quote }}
            {{- end }}
            {{- /* These make `kubectl exec POD -- cairnctl` work. */}}
            - {name: ETCDCTL_ENDPOINTS, value: "{{ $scheme }}://127.0.0.1:2379"}
            - {name: TMPDIR, value: /var/lib/cairn}
            {{- include "cairn.adminEnv" . | nindent 12 }}
          {{- with compact (list .Values.backup.credentialsSecret .Values.settingsSecret) }}
          envFrom:
            {{- range . }}
            - secretRef: {name: {{ . | quote }}}
            {{- end }}
          {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          startupProbe: {{- /* an hour, because opening a large database must not be interrupted again and again */}}
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 10
            failureThreshold: 8
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/cairn}
            {{- if ne $mode "none" }}
            - {name: tls, mountPath: /etc/cairn/tls, readOnly: true}
            - {name: admin, mountPath: /etc/cairn/admin, readOnly: true}
            {{- end }}
            {{- range $i, $secret := .Values.mountSecrets }}
            - {name: secret-{{ $i }}, mountPath: /etc/cairn/secrets/{{ $secret }}, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- if ne $mode "none" }}
        - name: tls
          secret:
            secretName: {{ ternary (include "cairn.pkiSecret" .) (printf "%s-member-tls" $name) (eq $mode "pki") | quote }}
            defaultMode: 0440
        {{- include "cairn.adminVolume" . | nindent 8 }}
        {{- else if not (or .Values.mountSecrets .Values.extraVolumes) }} []
        {{- end }}
        {{- range $i, $secret := .Values.mountSecrets }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ $secret | quote }}, defaultMode: 0440}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1 {{- /* Kubernetes adds these, and Argo CD would report a difference */}}
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with include "cairn.either" (list .Values.storage.className "" (.Values.persistence).storageClass "storage.className and persistence.storageClass") | default (.Values.global).storageClass | default (.Values.global).defaultStorageClass }}
        storageClassName: {{ ternary "" . (eq . "-") | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ include "cairn.either" (list .Values.storage.size "8Gi" (.Values.persistence).size "storage.size and persistence.size") | quote }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "cairn.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "cairn.selector" . | nindent 6 }}
