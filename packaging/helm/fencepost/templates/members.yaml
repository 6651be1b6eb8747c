{{- $kind := include "fencepost.kind" . -}}
apiVersion: apps/v1
kind: {{ $kind }}
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "fencepost.labels" . }}
spec:
  {{- if not (.Values.autoscaling).enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  {{- if eq $kind "StatefulSet" }}
  serviceName: {{ .Release.Name }}-fleet
  podManagementPolicy: Parallel
  {{- else }}
  # A new pod learns of earlier failovers from the old ones, so it starts before one of them stops.
  strategy: {rollingUpdate: {maxSurge: 1, maxUnavailable: 0}}
  {{- end }}
  minReadySeconds: 15 # a new pod needs this long to notice that it cannot reach the primary
  selector:
    matchLabels: {{ include "fencepost.labels" . }}
  template:
    metadata:
      labels: {{ merge (include "fencepost.labels" . | fromYaml) (.Values.podLabels | default dict) | toJson }}
      annotations:
        checksum/settings: {{ include "fencepost.checksum" . }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      # SIGTERM starts the drain; drain_grace does the work of a preStop hook.
      terminationGracePeriodSeconds: {{ add .Values.drain.graceSeconds .Values.drain.lingerSeconds .Values.drain.timeoutSeconds 10 }}
      serviceAccountName: {{ include "fencepost.account" . }}
      automountServiceAccountToken: {{ not (empty (.Values.source).kind) }}
      enableServiceLinks: false
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "fencepost.labels" . }}
      containers:
        - name: fencepost
          image: {{ .Values.image | quote }}
          {{- with .Values.imagePullPolicy }}
          imagePullPolicy: {{ quote . }}
          {{- end }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: FLEET_BIND, value: "{{ ternary "[$(POD_IP)]" "$(POD_IP)" .Values.ipv6 }}:7946"}
            - {name: HOME, value: /tmp} # the clouds' commands that print tokens keep files there
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: postgres, containerPort: 6432}
            - {name: http, containerPort: 6433}
            - {name: fleet, containerPort: 7946}
            - {name: fleet-udp, containerPort: 7946, protocol: UDP}
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2}
          livenessProbe: {httpGet: {path: /healthz, port: http}, periodSeconds: 10, timeoutSeconds: 5}
          resources: {{ toJson .Values.resources }}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: settings, mountPath: /etc/fencepost}
            - {name: secrets, mountPath: /secrets}
            - {name: state, mountPath: /var/lib/fencepost}
            - {name: tmp, mountPath: /tmp}
            {{- range $i, $secret := keys (.Values.mounts | default dict) | sortAlpha }}
            - {name: mounted-{{ $i }}, mountPath: "/mounted/{{ $secret }}"}
            {{- end }}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /tls}
            {{- end }}
      volumes:
        - {name: settings, configMap: {name: {{ .Release.Name | quote }}}}
        - {name: secrets, secret: {secretName: {{ .Values.secret | quote }}}}
        - {name: tmp, emptyDir: {}}
        {{- range $i, $secret := keys (.Values.mounts | default dict) | sortAlpha }}
        - name: mounted-{{ $i }}
          secret:
            secretName: {{ $secret | quote }}
            items:
              {{- range get $.Values.mounts $secret }}
              - {key: {{ quote . }}, path: {{ quote . }}}
              {{- end }}
        {{- end }}
        {{- if .Values.tlsSecret }}
        - {name: tls, secret: {secretName: {{ .Values.tlsSecret | quote }}}}
        {{- end }}
  {{- if or (eq $kind "Deployment") (not .Values.persistence.enabled) }}
        - {name: state, emptyDir: {}}
  {{- else }}
  {{- $whenDeleted := .Values.persistence.whenDeleted | default "Retain" }}
  {{- if eq $whenDeleted "Delete" }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete, whenScaled: Retain}
  {{- else if ne $whenDeleted "Retain" }}
    {{- fail "persistence.whenDeleted must be Retain or Delete" }}
  {{- end }}
  volumeClaimTemplates:
    - metadata: {name: state}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
  {{- end }}
