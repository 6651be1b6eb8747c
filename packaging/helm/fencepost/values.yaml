kind: StatefulSet # or Deployment, which has no persistence
replicas: 3 # with autoscaling, the minimum
autoscaling:
  enabled: false
  maxReplicas: 8
  cpu: 500m # the average use of a pod at which pods are added

# The most connections from the pools of all pods to each server (fleet_max_server_connections). 0 is no limit.
fleetMaxServerConnections: 0

# Build it from packaging/Containerfile and push it to your registry.
image: localhost/fencepost:latest
imagePullPolicy: "" # Always, IfNotPresent or Never; if empty, Kubernetes chooses by the tag
imagePullSecrets: []

# An existing Secret with the key fleet-key. Settings name its keys as "file:/secrets/KEY".
secret: fencepost
# An existing Secret of type kubernetes.io/tls. With it, clients must use TLS.
tlsSecret: ""

# The primary and its standbys: one name for each server, or a headless Service that lists them all.
hosts: [postgres-0.postgres, postgres-1.postgres, postgres-2.postgres]

# What happens when a standby is promoted while the old primary is still writable. With hold, writes wait until it is clear
# which server is the right one. With follow, they go to the promoted server at once, and are lost if the promotion was a mistake.
onPromotion: hold

# An operator that lists the servers and announces failovers. If kind is set, hosts is ignored.
source:
  kind: "" # cloudnativepg, zalando, crunchy or patroni
  cluster: "" # the name of the Cluster, postgresql or PostgresCluster; for patroni the scope
  namespace: "" # the release's own if empty
  options: {} # of the source's URL, such as {use_endpoints: true, scope_label: cluster-name}
  rbac: true # a Role in that namespace, to list and watch the operator's objects

serviceAccount:
  create: true
  name: "" # the release's name if empty
  annotations: {} # a cloud's identity for IAM tokens, such as eks.amazonaws.com/role-arn
podLabels: {} # such as azure.workload.identity/use: "true"
podAnnotations: {}
env: [] # further variables, as in a container

# Keys of other Secrets, by the Secret's name: {orders-ca: [ca.crt]} is the file /mounted/orders-ca/ca.crt.
mounts: {}

# TOML: further keys of [fencepost], [shards.main] and [fleet], then whole sections. Your text replaces the default, so repeat what you need.
# The chart sets quick_pool_size and max_lag_time as fencepost init does, unless you set them here.
fencepost: |
  admin_users = ["ops"]
shard: |
  monitor_user = "app"
fleet: ""
sections: |
  [databases."*"]
  shard = "main"

  [users.app]
  password = "file:/secrets/app-password"

  [users.ops]
  password = "file:/secrets/ops-password"

drain:
  graceSeconds: 10 # a terminating pod accepts clients this long, while it is removed from the Service
  lingerSeconds: 150 # then applications' pools have this long to move to other pods
  timeoutSeconds: 60 # then transactions and holders of advisory locks have this long to end

# Keeps the highest timeline when all pods are replaced at once. A Deployment ignores it.
persistence:
  enabled: true
  storageClass: ""
  size: 1Gi
  # With Delete, helm uninstall deletes the volumes. Those that are retained make a later release refuse a database that was made anew.
  whenDeleted: Retain

ipv6: false # the pods' addresses are IPv6
serviceType: ClusterIP
serviceAnnotations: {} # of the Service for clients, such as those that ask a cloud for an internal load balancer
resources:
  requests: {cpu: 250m, memory: 128Mi}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
