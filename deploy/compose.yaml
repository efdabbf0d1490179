# Three members on one host: docker compose -f deploy/compose.yaml up -d
# The first time, also: docker compose -f deploy/compose.yaml exec n1 etcdutl init --data-dir /var/lib/etcd/default
# Clients on the host reach them at 127.0.0.1:2379, :22379 and :32379. A member whose volume was removed joins again by itself.
# Set ETCD_CLUSTER_SECRET to the output of `holdfastutl secret generate`, or ETCD_INSECURE=true for open ports without TLS.
# Without either, the members exit, and their log says so.
x-secret: &secret
  ETCD_CLUSTER_SECRET:
  ETCD_INSECURE:

x-member: &member
  image: ${HOLDFAST_IMAGE:-holdfast:0.11.0}
  entrypoint:
    - /usr/local/bin/etcd
    - join
    - http${ETCD_CLUSTER_SECRET:+s}://n1:2380,http${ETCD_CLUSTER_SECRET:+s}://n2:2380,http${ETCD_CLUSTER_SECRET:+s}://n3:2380
  # For a continuous backup: ETCD_BACKUP_URL and the bucket's credentials.
  env_file: [{ path: backup.env, required: false }]
  cap_drop: [ALL]
  read_only: true
  restart: unless-stopped
  stop_grace_period: 30s

services:
  n1:
    <<: *member
    command: &flags
      - --autopilot
      - --data-dir=/var/lib/etcd/default
      - --listen-peer-urls=http${ETCD_CLUSTER_SECRET:+s}://0.0.0.0:2380
      - --listen-client-urls=http${ETCD_CLUSTER_SECRET:+s}://0.0.0.0:2379
    environment:
      <<: *secret
      ETCD_NAME: n1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http${ETCD_CLUSTER_SECRET:+s}://n1:2380
      ETCD_ADVERTISE_CLIENT_URLS: http${ETCD_CLUSTER_SECRET:+s}://n1:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["n1:/var/lib/etcd"]
  n2:
    <<: *member
    command: *flags
    environment:
      <<: *secret
      ETCD_NAME: n2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http${ETCD_CLUSTER_SECRET:+s}://n2:2380
      ETCD_ADVERTISE_CLIENT_URLS: http${ETCD_CLUSTER_SECRET:+s}://n2:2379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["n2:/var/lib/etcd"]
  n3:
    <<: *member
    command: *flags
    environment:
      <<: *secret
      ETCD_NAME: n3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http${ETCD_CLUSTER_SECRET:+s}://n3:2380
      ETCD_ADVERTISE_CLIENT_URLS: http${ETCD_CLUSTER_SECRET:+s}://n3:2379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["n3:/var/lib/etcd"]

volumes:
  n1:
  n2:
  n3:
