{{/* After helm upgrade --reuse-values, the values that were added since 0.3.0 are missing. No template relies on them. */}}

{{/*
The name of the StatefulSet, from which all other names derive. A dependency adds its chart name or alias to the name
of the release, which belongs to its parent. Version 0.3.0 did not, so a dependency keeps a StatefulSet of that time.
*/}}
{{- define "kvraft.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride }}
{{- else if and (not .Values.nameOverride) (or .Chart.IsRoot (eq (include "kvraft.ownerOfReleaseName" .) .Chart.Name)) }}
{{- .Release.Name }}
{{- else }}
{{- printf "%s-%s" .Release.Name (.Values.nameOverride | default .Chart.Name) | lower | replace "_" "-" }}
{{- end }}
{{- end }}

{{/* The chart name or alias that runs servers under the name of the release, or nothing. Version 0.3.0 did not record it. */}}
{{- define "kvraft.ownerOfReleaseName" -}}
{{- $existing := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | default dict }}
{{- $isInRelease := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) .Release.Name }}
{{- if and $isInRelease (dig "spec" "template" "metadata" "annotations" "kvraft/template" "" $existing) }}
{{- dig "metadata" "annotations" "kvraft/chart" "kvraft" $existing }}
{{- end }}
{{- end }}

{{/* The labels of an object. Selectors use only "app", because they are immutable and 0.2.0 had no other. */}}
{{- define "kvraft.labels" -}}
{{- $labels := dict "app" (include "kvraft.fullname" .) "app.kubernetes.io/instance" .Release.Name }}
{{- $_ := set $labels "app.kubernetes.io/name" (.Values.nameOverride | default "kvraft") }}
{{- merge $labels (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* The labels and annotations of an object. Takes the chart's context as "root", and the object's own "labels" and "annotations". */}}
{{- define "kvraft.metadata" -}}
labels:
  {{- merge (dict) (.labels | default dict) (include "kvraft.labels" .root | fromYaml) | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "kvraft.selector" -}}
{ matchLabels: { app: {{ include "kvraft.fullname" . | quote }} } }
{{- end }}

{{/* The enabled ports for clients, by name, as JSON. */}}
{{- define "kvraft.clientPorts" -}}
{{- $ports := dict }}
{{- range $name, $port := omit .Values.ports "peer" }}
{{- if $port }}{{ $_ := set $ports $name $port }}{{ end }}
{{- end }}
{{- if include "kvraft.isRedis" . }}
{{- $ports = set (omit $ports "client") "redis" (include "kvraft.redis.port" . | int) }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* Those of the client ports on which a pod listens. In the Redis mode, the Service routes Sentinel clients to the Redis port. */}}
{{- define "kvraft.podPorts" -}}
{{- $ports := include "kvraft.clientPorts" . | fromJson }}
{{- include "kvraft.isRedis" . | empty | ternary $ports (omit $ports "sentinel") | toJson }}
{{- end }}

{{/* Not empty if the chart's own clients use TLS. Both protocols work in the modes allow and prefer. */}}
{{- define "kvraft.clientsUseTls" -}}
{{- if and .Values.tls.enabled (ne .Values.tls.mode "allow") }}true{{ end }}
{{- end }}

{{/*
Not empty if lookup works. Under Argo CD and helm template, it finds nothing. Every namespace has this ConfigMap, but
helm install --create-namespace renders before the namespace exists. Only then is a cluster-wide permission needed.
*/}}
{{- define "kvraft.canLookUp" -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}true
{{- else if lookup "v1" "Namespace" "" "default" }}true
{{- end }}
{{- end }}

{{/* Not empty if the volume claim of any server exists. */}}
{{- define "kvraft.hasClaims" -}}
{{- $pattern := printf "^data-%s-[0-9]+$" (include "kvraft.fullname" . | regexQuoteMeta) }}
{{- range (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" | default dict).items }}
{{- if regexMatch $pattern .metadata.name }}true{{ end }}
{{- end }}
{{- end }}

{{/*
Not empty if the chart declares users. Without auth.enabled, it does so for a new cluster that no application could use
otherwise, and then keeps them, whatever auth.generate is. It leaves other clusters alone, because it would overwrite
the password of their admin. The generated Secret can outlive its cluster, so it counts only for volumes without servers.
*/}}
{{- define "kvraft.hasUsers" -}}
{{- if include "kvraft.isRedis" . }}{{ if include "kvraft.redis.passwordKey" . }}true{{ end }}
{{- else if .Values.auth.enabled }}true
{{- else if include "kvraft.canLookUp" . }}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "kvraft.fullname" .) }}
{{- $isClosed := and (dig "protectedMode" true (.Values.config | default dict)) .Values.auth.required (not .Values.tls.clientCertAuth) }}
{{- if $servers }}
{{- dig "metadata" "annotations" "kvraft/generated-passwords" "" $servers }}
{{- else if include "kvraft.hasClaims" . }}
{{- if include "kvraft.generatedSecret" . | fromJson }}true{{ end }}
{{- else if and .Values.auth.generate $isClosed }}true
{{- end }}
{{- end }}
{{- end }}

{{/* The name of the user's own Secret with the passwords, or nothing. */}}
{{- define "kvraft.ownPasswordsName" -}}
{{- if include "kvraft.isRedis" . }}{{ .Values.redis.secretName | default "" }}
{{- else if .Values.auth.enabled }}{{ .Values.auth.secretName }}
{{- end }}
{{- end }}

{{/* Not empty if the chart generates the passwords of its users. */}}
{{- define "kvraft.generatesPasswords" -}}
{{- if not (include "kvraft.ownPasswordsName" .) }}{{ include "kvraft.hasUsers" . }}{{ end }}
{{- end }}

{{/* The name of the Secret with the passwords. */}}
{{- define "kvraft.passwordsName" -}}
{{- include "kvraft.ownPasswordsName" . | default (print (include "kvraft.fullname" .) "-credentials") }}
{{- end }}

{{/* The entries of the Secret that the chart has generated earlier, as JSON. */}}
{{- define "kvraft.generatedSecret" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "kvraft.passwordsName" .) | default dict }}
{{- $isOwn := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $secret) .Release.Name }}
{{- $isOwn | ternary ($secret.data | default dict) dict | toJson }}
{{- end }}

{{/* The keys that the Secret needs, which are the names of the users with a password, separated by spaces. */}}
{{- define "kvraft.passwordUsers" -}}
{{- if include "kvraft.isRedis" . }}
{{- prepend (include "kvraft.redis.users" . | fromJson | keys | sortAlpha) (include "kvraft.redis.passwordKey" .) | join " " }}
{{- else }}
{{- range (index (include (print .Template.BasePath "/users.yaml") . | fromYaml).data "users.json" | fromJson).users }}
{{- if .passwordFile }}{{ .name }} {{ end }}
{{- end }}
{{- end }}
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
{{- $pullSecrets := concat .Values.image.pullSecrets (.Values.imagePullSecrets | default list) ((.Values.global).imagePullSecrets | default list) }}
{{- with $pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "string" . }}{{ quote . }}{{ else }}{{ quote .name }}{{ end }}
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
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) -}}
image: {{ list $image .Values.image.digest | compact | join "@" | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- range $name, $value := .Values.securityContext }}
{{- $_ := set $context $name $value }}
{{- end }}
securityContext:
  {{- toYaml $context | nindent 2 }}
{{- end }}

{{/* The affinity and the topology spread of the servers: the rules of "spread", and the user's. */}}
{{- define "kvraft.placement" -}}
{{- $selector := include "kvraft.selector" . | fromYaml }}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if ne .Values.spread.nodes "none" }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- if eq .Values.spread.nodes "preferred" }}{{ $term = dict "weight" 100 "podAffinityTerm" $term }}{{ end }}
{{- $rules := $affinity.podAntiAffinity | default dict }}
{{- $kind := print .Values.spread.nodes "DuringSchedulingIgnoredDuringExecution" }}
{{- $_ := set $affinity "podAntiAffinity" (set $rules $kind (prepend (get $rules $kind | default list) $term)) }}
{{- end }}
{{- $constraints := list }}
{{- $zone := "topology.kubernetes.io/zone" }}
{{- $addsZones := ne .Values.spread.zones "none" }}
{{- range .Values.topologySpreadConstraints }}
{{- $constraints = append $constraints (hasKey . "labelSelector" | ternary . (merge (dict "labelSelector" $selector) .)) }}
{{- if eq .topologyKey $zone }}{{ $addsZones = false }}{{ end }}
{{- end }}
{{- if $addsZones }}
{{- $otherwise := eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
{{- $constraints = append $constraints (dict "topologyKey" $zone "maxSkew" 1 "whenUnsatisfiable" $otherwise "labelSelector" $selector) }}
{{- end }}
{{- with $affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $constraints }}
topologySpreadConstraints:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* A Kubernetes quantity such as 1.5Gi or 5e8 in bytes, for float64. */}}
{{- define "kvraft.bytes" -}}
{{- $units := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 }}
{{- $binary := dict "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 }}
{{- $suffix := regexFind "[A-Za-z]*$" (toString .) }}
{{- mulf (toString . | trimSuffix $suffix) (get (merge $units $binary) $suffix) }}
{{- end }}

{{/* A server's resources. Kubernetes rejects a request above its limit, so a lower limit also lowers the default request. */}}
{{- define "kvraft.resources" -}}
{{- $resources := deepCopy . }}
{{- $limit := (.limits).memory }}
{{- $request := (.requests).memory }}
{{- if and $limit $request (gt (include "kvraft.bytes" $request | float64) (include "kvraft.bytes" $limit | float64)) }}
{{- $_ := set $resources.requests "memory" $limit }}
{{- end }}
{{- toYaml $resources }}
{{- end }}

{{/* The spec of a volume claim, given its storage values. */}}
{{- define "kvraft.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources: { requests: { storage: {{ .size }} } }
{{- end }}
