# Three nodes with TLS and a password on one machine. docs/operate/install.md says how to make the secrets.
#
#   docker compose up --wait
#
# The cluster is one replicated Redis: docs/start/one-redis.md. With MODE=available the first time, it is a Dynamo: docs/start/ring.md.
# With MODE=strong the first time, and always LISTEN_CLUSTER='*:7382', it is a Redis Cluster: docs/start/redis-cluster.md.
name: kvorum

x-node: &node
  image: kvorum
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  environment:
    KVORUM_ALLOW_SPLIT: ${KVORUM_ALLOW_SPLIT:-}
    KVORUM_CERTS: /secrets
    KVORUM_LISTEN_CLUSTER: ${LISTEN_CLUSTER:-}
    KVORUM_LISTEN_SENTINEL: "*:26379"
    KVORUM_PASSWORD_FILE: /secrets/password
    KVORUM_MEMORY: 256M
    # Empty counts as not given, so a later start without MODE does not contradict the cluster.
    KVORUM_MODE: ${MODE:-}
    # For `kvorum restore -` and `kvorum backup -`: the image has no /tmp.
    TMPDIR: /data

services:
  n1:
    <<: *node
    command: [server, --name=n1, --advertise=n1, "--admin-name=localhost:7380", "--bootstrap-with=n2:7381,n3:7381"]
    ports: ["127.0.0.1:7379:7379", "127.0.0.1:7380:7380"]
    volumes: ["n1:/data", "./secrets/node:/secrets:ro"]
  n2:
    <<: *node
    command: [server, --name=n2, --advertise=n2, "--admin-name=localhost:7390", "--join=n1:7381"]
    ports: ["127.0.0.1:7389:7379", "127.0.0.1:7390:7380"]
    volumes: ["n2:/data", "./secrets/node:/secrets:ro"]
  n3:
    <<: *node
    command: [server, --name=n3, --advertise=n3, "--admin-name=localhost:7400", "--join=n1:7381"]
    ports: ["127.0.0.1:7399:7379", "127.0.0.1:7400:7380"]
    volumes: ["n3:/data", "./secrets/node:/secrets:ro"]

volumes:
  n1:
  n2:
  n3:
