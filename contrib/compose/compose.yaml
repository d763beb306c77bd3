# Three Cairn members with mutual TLS, on one host. See docs/how-to/containers.md.
#
#   docker compose run --rm cairnctl pki init
#   docker compose up -d
#   docker compose run --rm cairnctl bootstrap
#
# `up` never creates a cluster, so lost volumes cannot become an empty cluster unnoticed.
name: cairn

x-image: &image ${CAIRN_IMAGE:-cairn:0.5.0}

x-member: &member
  image: *image
  restart: on-failure
  read_only: true
  cap_drop: [ALL]
  entrypoint: [/usr/bin/cairn] # without the image's default flags

# The settings are variables, so that `docker compose exec m1 cairnctl restore` has them too.
x-settings: &settings
  ETCD_DATA_DIR: /var/lib/cairn/default
  CAIRN_JOIN: m1,m2,m3
  CAIRN_PKI_DIR: /secrets/pki/member

services:
  m1:
    <<: *member
    environment: {<<: *settings, ETCD_NAME: m1}
    volumes: [m1:/var/lib/cairn, secrets:/secrets:ro]
    ports: ["127.0.0.1:2379:2379"]
  m2:
    <<: *member
    environment: {<<: *settings, ETCD_NAME: m2}
    volumes: [m2:/var/lib/cairn, secrets:/secrets:ro]
    ports: ["127.0.0.1:22379:2379"]
  m3:
    <<: *member
    environment: {<<: *settings, ETCD_NAME: m3}
    volumes: [m3:/var/lib/cairn, secrets:/secrets:ro]
    ports: ["127.0.0.1:32379:2379"]

  # The client. It mounts the volume where the image has a directory of its user, who therefore owns the volume.
  cairnctl:
    image: *image
    profiles: [tools]
    entrypoint: [/usr/bin/cairnctl]
    working_dir: /var/lib/cairn
    volumes: [secrets:/var/lib/cairn]
    environment:
      ETCDCTL_ENDPOINTS: https://m1:2379,https://m2:2379,https://m3:2379
      ETCDCTL_CACERT: pki/member/ca.crt
      ETCDCTL_CERT: pki/admin.pem
      ETCDCTL_KEY: pki/admin.pem

volumes:
  m1:
  m2:
  m3:
  secrets:
