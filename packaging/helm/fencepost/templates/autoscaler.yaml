{{- if (.Values.autoscaling).enabled }}
{{- if include "fencepost.needsExactSize" . }}
  {{- fail "an autoscaler would exceed fleet_max_db_connections: set fleetMaxServerConnections instead" }}
{{- end }}
{{- if lt (int .Values.autoscaling.maxReplicas) (int .Values.replicas) }}
  {{- fail "autoscaling.maxReplicas must be set, and at least as high as replicas" }}
{{- end }}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "fencepost.labels" . }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: {{ include "fencepost.kind" . }}, name: {{ .Release.Name | quote }}}
  minReplicas: {{ .Values.replicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: {type: AverageValue, averageValue: {{ required "autoscaling.cpu must be set" .Values.autoscaling.cpu | quote }}}
{{- end }}
