# docs/operate/kubernetes.md explains the steps.

# NAME is the release's name, or RELEASE-kvorum for a dependency. These make it RELEASE-nameOverride, or fullnameOverride.
# Set them before the installation: another name is another cluster, with new volumes.
nameOverride: ""
fullnameOverride: ""

image:
  repository: registry.example/kvorum
  # By default the chart's appVersion.
  tag: ""
  pullSecrets: []

# Drain the last node before you lower this.
replicas: 3
# Pods wait until they can spread over so many machines. `auto` is one for each pod in a new release and in an upgrade that
# raises `replicas`. Other upgrades ask for no more than before. Give 1 to try the chart on one machine.
minMachines: auto
# Lets an upgrade begin although only some members are ready.
skipUpgradeCheck: false
# --mode, which counts only when the cluster begins. Empty makes one replicated Redis: see docs/concepts/choose.md.
mode: ""

# The Secret whose key `password` is the password of the user `default`. By default NAME.
passwordSecret: ""

tls:
  # Without cert-manager: the Secret with the nodes' certificate, and its keys. By default NAME.
  secret: ""
  certKey: node.crt
  keyKey: node.key
  caKey: ca.crt
  # A DNS name that the certificate bears, and that no client uses. By default node.kvorum, or with cert-manager
  # peers.NAME-nodes.NAMESPACE.svc, so that two clusters of one issuer refuse each other's nodes.
  peerName: ""
  certManager:
    enabled: false
    # An issuer that puts `ca.crt` into the Secret, such as a CA or Vault issuer.
    issuerRef: { kind: Issuer, name: "" }
    extraDnsNames: []

# Clients may also connect without TLS, at port 6379. They still need the password.
plain:
  enabled: false

# Clients of Redis Cluster connect to NAME:7382, and are led to each pod. It needs `mode: strong`: see docs/start/redis-cluster.md.
cluster:
  enabled: false

# Redis Sentinels at NAME:26379, and for each pod at NAME-N.NAME-nodes.NAMESPACE.svc:26379: see docs/develop/clients.md.
sentinel:
  enabled: false
  name: mymaster

zones:
  # Spreads the pods over zones, and the copies of each key too. Pods need the label below: see docs/operate/kubernetes.md.
  enabled: false
  label: topology.kubernetes.io/zone

# --memory. A quarter of the limit below: clients take up to half as much again, and the page cache needs the rest.
memory: 512M
resources:
  requests: { cpu: 500m, memory: 2Gi }
  limits: { memory: 2Gi }
storage:
  # To raise it later, see "Enlarge the volumes" in docs/operate/kubernetes.md.
  size: 20Gi
  className: ""
# Further variables of the nodes, such as KVORUM_PARTITIONS.
env: {}

# For all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Their user and group. `auto` leaves both to the platform, as OpenShift requires.
userId: 65532
# Fields that are added to their security context, or replace those of the chart.
podSecurityContext: {}

# For all objects and pods.
commonLabels: {}
commonAnnotations: {}
# For the nodes' pods.
podLabels: {}
podAnnotations: {}
affinity: {}
# For the pods of the backup and of the check before an upgrade.
jobs:
  podLabels: {}
  podAnnotations: {}
# For the clients' Service.
service:
  labels: {}
  annotations: {}

disruptionBudget:
  enabled: true
  maxUnavailable: 1

# For the Prometheus Operator. The Secret has the keys `username` and `password` of a user with +info.
podMonitor:
  enabled: false
  secret: kvorum-prometheus
  interval: 15s
  labels: {}

# A CronJob that makes a backup in a scratch volume, and then uploads it.
backup:
  enabled: false
  schedule: "0 2 * * *"
  deadlineSeconds: 72000
  # The Secret has the key `password` of this user, which needs +sync %R~*.
  user: backup
  secret: kvorum-backup
  # Room for the backup, and for what changes while it is made.
  scratchSize: 20Gi
  upload:
    # An image and its arguments. /backup holds one folder, named after the pod.
    image: ""
    args: []
    # A Secret with variables for it, such as credentials.
    envSecret: ""
