# The settings of the chart. docs/how-to/helm.md has the procedures.

# The number of members, which must be odd. Before you lower it, remove the members with the highest numbers.
replicas: 3

# Whether `helm install` creates an empty cluster. It never does so over existing volume claims or a backup.
bootstrap: true

image:
  registry: "" # precedes the repository; global.imageRegistry overrides it
  repository: cairn
  tag: "" # default: the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# Cannot change after the installation.
clusterDomain: cluster.local

tls:
  # Cannot change after the installation.
  #   pki           Secrets with the files of `cairnctl pki init`
  #   cert-manager  certificates from `issuer`
  #   none          plain HTTP. Every pod in networkPolicy.clients has full access, unless you enable authentication.
  mode: pki
  secret: "" # for pki: has the files of pki/member; default: NAME-pki
  adminSecret: "" # for pki: has admin.pem; default: NAME-admin
  issuer: # for cert-manager. It must provide ca.crt, and whoever can use it can become root.
    name: ""
    kind: Issuer
    group: cert-manager.io
  extraHosts: [] # more DNS names and IP addresses for the certificates

# A Secret whose key `password` is root's password. Needed only with `tls.mode: none` and authentication enabled.
rootPasswordSecret: ""

storage:
  size: 8Gi
  className: "" # default: the cluster's default class
  generation: 1 # the members use /var/lib/cairn/GENERATION. The recovery procedure of 0.4.0 raised it, and it can never be lowered.

backup:
  to: "" # such as s3://bucket/prod?region=eu-central-1
  credentialsSecret: "" # a Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Not needed with an IAM role.

# How much history to keep. Set it to "" if a client compacts, as kube-apiserver does, or if settingsSecret sets it.
autoCompactionRetention: 1h
autoCompactionMode: periodic # or revision

# Who may connect, as the `from` entries of a NetworkPolicy. With TLS and two empty lists, there is no policy.
networkPolicy:
  clients: [] # for example, all pods of the namespace: [{podSelector: {}}]
  monitoring: [] # the same for the metrics port

# More settings, as variables. For example:
#   ETCD_QUOTA_BACKEND_BYTES: 4294967296
settings: {}
settingsSecret: "" # a Secret with more variables, such as CAIRN_STANDBY_PASSWORD
mountSecrets: [] # names of Secrets, whose files appear in /etc/cairn/secrets/NAME
extraVolumes: [] # for example, NFS for a backup
extraVolumeMounts: []

# A member sizes its caches from the memory limit. Kubernetes requests as much.
resources:
  requests:
    cpu: 100m
  limits:
    memory: 1Gi

antiAffinity: required # one member per node. With preferred, members may share a node and then fail together.
affinity: {} # a podAntiAffinity here replaces that rule
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}
serviceAccountAnnotations: {} # for example, for an IAM role

# Set these to null on a platform that assigns the IDs, such as OpenShift.
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532

# A ServiceMonitor and the alert rules. They are created only if the Prometheus Operator is installed.
monitoring:
  enabled: true
  labels: {} # the labels by which your Prometheus selects them
