# Three PostgreSQL servers that nothing manages. The soak run gives each its role, with the script in the ConfigMap "server".
apiVersion: v1
kind: Service
metadata: {name: pg}
spec:
  clusterIP: None
  selector: {app: pg}
  ports: [{port: 5432}]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg}
spec:
  serviceName: pg
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: pg}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 1Gi}}
  template:
    metadata:
      labels: {app: pg}
    spec:
      securityContext: {runAsNonRoot: true, fsGroup: 26, seccompProfile: {type: RuntimeDefault}}
      automountServiceAccountToken: false
      enableServiceLinks: false
      volumes:
        - {name: script, configMap: {name: server}}
      containers:
        - name: postgres
          image: localhost/postgres:soak
          command: [sh, /script/server.sh, run]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 100m}}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: script, mountPath: /script}
