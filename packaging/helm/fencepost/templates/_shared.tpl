{{/* helm upgrade --reuse-values brings no defaults for keys that an earlier chart lacked: they may be missing. */}}
{{- define "fencepost.labels" -}}
{app.kubernetes.io/name: fencepost, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{- define "fencepost.kind" -}}
{{- $kind := .Values.kind | default "StatefulSet" }}
{{- if not (has $kind (list "StatefulSet" "Deployment")) }}
  {{- fail "kind must be StatefulSet or Deployment" }}
{{- end }}
{{- $kind }}
{{- end }}

{{- define "fencepost.account" -}}
{{ (.Values.serviceAccount).name | default (ternary .Release.Name "default" (not (empty (.Values.serviceAccount).create))) | quote }}
{{- end }}

{{/* The source's URL, and the rules of its Role, as JSON. */}}
{{- define "fencepost.source" -}}
{{- $source := .Values.source }}
{{- $name := required "source.cluster must name the cluster" $source.cluster }}
{{- $options := deepCopy ($source.options | default dict) }}
{{- $scheme := "patroni+kubernetes" }}
{{- if eq $source.kind "cloudnativepg" }}
  {{- $scheme = "cloudnativepg" }}
{{- else if eq $source.kind "crunchy" }}
  {{- $name = printf "%s-ha" $name }}
  {{- $options = merge $options (dict "use_endpoints" "true" "scope_label" "postgres-operator.crunchydata.com/patroni") }}
{{- else if not (has $source.kind (list "zalando" "patroni")) }}
  {{- fail "source.kind must be cloudnativepg, zalando, crunchy or patroni" }}
{{- end }}
{{- $query := list }}
{{- range $key, $value := $options }}
  {{- $query = append $query (printf "%s=%s" $key ($value | toString | urlquery | replace "%2F" "/")) }}
{{- end }}
{{- $verbs := list "list" "watch" }}
{{- $stores := get (dict "true" (list "endpoints") "false" (list "configmaps")) (get $options "use_endpoints" | toString) | default (list "configmaps" "endpoints") }}
{{- $store := dict "apiGroups" (list "") "resources" $stores "verbs" $verbs }}
{{- if eq $source.kind "cloudnativepg" }}
  {{- $store = dict "apiGroups" (list "postgresql.cnpg.io") "resources" (list "clusters") "resourceNames" (list $name) "verbs" $verbs }}
{{- end }}
{{- $url := printf "%s://%s/%s?%s" $scheme ($source.namespace | default .Release.Namespace) $name (join "&" $query) | trimSuffix "?" }}
{{- toJson (dict "url" $url "rules" (list (dict "apiGroups" (list "") "resources" (list "pods") "verbs" $verbs) $store)) }}
{{- end }}

{{/* A line for each of the settings that the user's text lacks. TOML refuses a key that is written twice. */}}
{{- define "fencepost.unlessSet" -}}
{{- range $key, $value := .settings }}
{{- if and $value (not (regexMatch (printf `(?m)^\s*["']?%s["']?\s*=` $key) ($.text | default ""))) }}
{{ $key }} = {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* This is not empty if fleet_size divides a limit, and the user has left fleet_size to the chart. */}}
{{- define "fencepost.needsExactSize" -}}
{{- $fleet := .Values.fleet | default "" }}
{{- $usesSize := regexMatch `(?m)^\s*["']?fleet_max_db_connections["']?\s*=` $fleet }}
{{- $setsSize := regexMatch `(?m)^\s*["']?fleet_size["']?\s*=` $fleet }}
{{- if and $usesSize (not $setsSize) }}true{{ end }}
{{- end }}

{{/* The pods restart when this changes. It leaves out replicas unless running pods depend on that number. */}}
{{- define "fencepost.checksum" -}}
{{- $values := deepCopy .Values }}
{{- if not (include "fencepost.needsExactSize" .) }}
  {{- $values = set $values "replicas" 1 }}
{{- end }}
{{- include "fencepost.settings" (dict "Values" $values "Release" .Release) | sha256sum }}
{{- end }}

{{- define "fencepost.settings" -}}
[fencepost]
listen_addr = "*"
admin_http = "{{ ternary "[::]" "0.0.0.0" .Values.ipv6 }}:6433"
drain_grace = "{{ .Values.drain.graceSeconds }}s"
{{- with .Values.drain.lingerSeconds }}
drain_linger = "{{ . }}s"
{{- end }}
drain_timeout = "{{ .Values.drain.timeoutSeconds }}s"
{{- if .Values.tlsSecret }}
client_tls_sslmode = "require"
client_tls_cert_file = "/tls/tls.crt"
client_tls_key_file = "/tls/tls.key"
{{- end }}
{{- include "fencepost.unlessSet" (dict "text" .Values.fencepost "settings" (dict "quick_pool_size" 2)) }}
{{ .Values.fencepost }}
[fleet]
name = {{ .Release.Name | quote }}
member = "env:POD_NAME"
{{- if eq (include "fencepost.kind" .) "StatefulSet" }}
peer_id = "ordinal"
{{- end }}
bind = "env:FLEET_BIND"
join = ["{{ .Release.Name }}-fleet:7946"]
secret_key = "file:/secrets/fleet-key"
{{- $sizes := dict "fleet_size" (max 1 .Values.replicas) "fleet_max_server_connections" .Values.fleetMaxServerConnections }}
{{- include "fencepost.unlessSet" (dict "text" .Values.fleet "settings" $sizes) }}
{{ .Values.fleet }}
[shards.main]
{{- if (.Values.source).kind }}
sources = [{{ (include "fencepost.source" . | fromJson).url | quote }}]
{{- else }}
hosts = {{ toJson .Values.hosts }}
{{- end }}
state_file = "/var/lib/fencepost/main.state"
{{- include "fencepost.unlessSet" (dict "text" .Values.shard "settings" (dict "on_promotion" .Values.onPromotion "max_lag_time" "30s")) }}
{{ .Values.shard }}
{{ .Values.sections }}
{{- end }}
