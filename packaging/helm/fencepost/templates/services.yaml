apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "fencepost.labels" . }}
  {{- with .Values.serviceAnnotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ quote $key }}: {{ quote $value }}
    {{- end }}
  {{- end }}
spec:
  type: {{ .Values.serviceType }}
  selector: {{ include "fencepost.labels" . }}
  ports:
    - {name: postgres, port: 6432}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-fleet
  labels: {{ include "fencepost.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # members find each other before they are ready
  selector: {{ include "fencepost.labels" . }}
  ports:
    - {name: http, port: 6433}
    - {name: fleet, port: 7946}
    - {name: fleet-udp, port: 7946, protocol: UDP}
