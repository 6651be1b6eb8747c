{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "fencepost.account" . }}
  labels: {{ include "fencepost.labels" . }}
  annotations: {{ toJson (.Values.serviceAccount).annotations }}
{{- end }}
{{- if and (.Values.source).kind (.Values.source).rbac }}
{{- /* Releases of one name in two namespaces may follow clusters of the same one. */}}
{{- $name := printf "%s-%s" .Release.Namespace .Release.Name | quote }}
{{- $namespace := (.Values.source).namespace | default .Release.Namespace | quote }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels: {{ include "fencepost.labels" . }}
rules: {{ toJson (include "fencepost.source" . | fromJson).rules }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace }}
  labels: {{ include "fencepost.labels" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ include "fencepost.account" . }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
