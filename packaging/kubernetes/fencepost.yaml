---
# Source: fencepost/templates/budget.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: fencepost
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
---
# Source: fencepost/templates/account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "fencepost"
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
  annotations: {}
---
# Source: fencepost/templates/settings.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: fencepost
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
data:
  fencepost.toml: |
    [fencepost]
    listen_addr = "*"
    admin_http = "0.0.0.0:6433"
    drain_grace = "10s"
    drain_linger = "150s"
    drain_timeout = "60s"
    quick_pool_size = 2
    admin_users = ["ops"]
    [fleet]
    name = "fencepost"
    member = "env:POD_NAME"
    peer_id = "ordinal"
    bind = "env:FLEET_BIND"
    join = ["fencepost-fleet:7946"]
    secret_key = "file:/secrets/fleet-key"
    fleet_size = 3
    [shards.main]
    hosts = ["postgres-0.postgres","postgres-1.postgres","postgres-2.postgres"]
    state_file = "/var/lib/fencepost/main.state"
    max_lag_time = "30s"
    on_promotion = "hold"
    monitor_user = "app"
    [databases."*"]
    shard = "main"
    [users.app]
    password = "file:/secrets/app-password"
    [users.ops]
    password = "file:/secrets/ops-password"
---
# Source: fencepost/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: fencepost
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
  ports:
    - {name: postgres, port: 6432}
---
# Source: fencepost/templates/services.yaml
apiVersion: v1
kind: Service
metadata:
  name: fencepost-fleet
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
  ports:
    - {name: http, port: 6433}
    - {name: fleet, port: 7946}
    - {name: fleet-udp, port: 7946, protocol: UDP}
---
# Source: fencepost/templates/members.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: fencepost
  labels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
spec:
  replicas: 3
  serviceName: fencepost-fleet
  podManagementPolicy: Parallel
  minReadySeconds: 15 # a new pod needs this long to notice that it cannot reach the primary
  selector:
    matchLabels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
  template:
    metadata:
      labels: {"app.kubernetes.io/instance":"fencepost","app.kubernetes.io/name":"fencepost"}
      annotations:
        checksum/settings: e3998cb3edf70486e83dd2a2bd9d82078959bf7e00ceb9fc1b9f2cdb46939822
    spec:
      # SIGTERM starts the drain; drain_grace does the work of a preStop hook.
      terminationGracePeriodSeconds: 230
      serviceAccountName: "fencepost"
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets: []
      nodeSelector: {}
      tolerations: []
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: "fencepost"}
      containers:
        - name: fencepost
          image: "localhost/fencepost:latest"
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: FLEET_BIND, value: "$(POD_IP):7946"}
            - {name: HOME, value: /tmp} # the clouds' commands that print tokens keep files there
          ports:
            - {name: postgres, containerPort: 6432}
            - {name: http, containerPort: 6433}
            - {name: fleet, containerPort: 7946}
            - {name: fleet-udp, containerPort: 7946, protocol: UDP}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5}
          resources: {"requests":{"cpu":"250m","memory":"128Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: settings, mountPath: /etc/fencepost}
            - {name: secrets, mountPath: /secrets}
            - {name: state, mountPath: /var/lib/fencepost}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: settings, configMap: {name: "fencepost"}}
        - {name: secrets, secret: {secretName: "fencepost"}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
