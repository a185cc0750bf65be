{{/* The labels of an object. Selectors use only "app", because they are immutable and 0.2.0 had no other. */}}
{{- define "kvraft.labels" -}}
app: {{ .Release.Name | quote }}
app.kubernetes.io/name: kvraft
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "kvraft.selector" -}}
{ matchLabels: { app: {{ .Release.Name | quote }} } }
{{- end }}

{{/* The enabled ports for clients, by name, as JSON. */}}
{{- define "kvraft.clientPorts" -}}
{{- $ports := dict }}
{{- range $name, $port := omit .Values.ports "peer" }}
{{- if $port }}{{ $_ := set $ports $name $port }}{{ end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* Not empty if the chart's own clients use TLS. Both protocols work in the modes allow and prefer. */}}
{{- define "kvraft.clientsUseTls" -}}
{{- if and .Values.tls.enabled (ne .Values.tls.mode "allow") }}true{{ end }}
{{- end }}

{{/* Not empty if backups are continuous. After helm upgrade --reuse-values, backup.continuous can be missing. */}}
{{- define "kvraft.backupIsContinuous" -}}
{{- if (.Values.backup.continuous).enabled }}true{{ end }}
{{- end }}

{{/* The user that takes backups. Scheduled ones default to admin, because an existing Secret has no other password for them. */}}
{{- define "kvraft.backupUser" -}}
{{- .Values.backup.user | default (include "kvraft.backupIsContinuous" . | empty | ternary "admin" "backup") }}
{{- end }}

{{/* The configuration from which kvraft pod derives config.json. It must not depend on the number of replicas. */}}
{{- define "kvraft.template" -}}
{{- $names := dict "client" "ClientPort" "http" "HttpPort" "etcd" "EtcdPort" "redis" "RedisPort" "sentinel" "SentinelPort" "memcached" "MemcachedPort" }}
{{- $server := dict "Id" 0 "LogPort" .Values.ports.peer }}
{{- range $name, $port := include "kvraft.clientPorts" . | fromJson }}
{{- $_ := set $server (get $names $name) $port }}
{{- end }}
{{- $config := omit (.Values.config | default dict) "httpHosts" }}
{{- $_ := set $config "founding" "all" }}
{{- $_ := set $config "clusterSecretFile" "/etc/kvraft/cluster-secret" }}
{{- $_ := set $config "servers" (list $server) }}
{{- with .Values.tls }}
{{- if .enabled }}
{{- $tls := dict "cert" "/etc/kvraft/tls/tls.crt" "key" "/etc/kvraft/tls/tls.key" "ca" "/etc/kvraft/tls/ca.crt" }}
{{- $_ := set $tls "clientCertAuth" .clientCertAuth }}
{{- if ne .mode "require" }}{{ $_ := set $tls "mode" .mode }}{{ end }}
{{- $_ := set $config "tls" $tls }}
{{- end }}
{{- end }}
{{- toPrettyJson $config }}
{{- end }}

{{/* The pod settings that the servers and the backups share. */}}
{{- define "kvraft.podSettings" -}}
automountServiceAccountToken: false
# The service link variables would start with KVRAFT_ and could be mistaken for kvraft settings.
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- range $name, $value := . }}
{{- if $value }}
{{ $name }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.podSecurityContext }}
securityContext:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The container settings that the servers and the backups share. */}}
{{- define "kvraft.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The spec of a volume claim, given its storage values. */}}
{{- define "kvraft.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources: { requests: { storage: {{ .size }} } }
{{- end }}
