{{/* The Redis mode, in which the pods run kvraft redis-server. After helm upgrade --reuse-values, "redis" can be missing. */}}

{{/* Not empty in the Redis mode. */}}
{{- define "kvraft.isRedis" -}}
{{- if (.Values.redis).enabled }}true{{ end }}
{{- end }}

{{/* The key of the default user's password in the Secret, or nothing if clients need no password. */}}
{{- define "kvraft.redis.passwordKey" -}}
{{- if dig "requirePassword" true .Values.redis }}{{ .Values.redis.passwordKey | default "default" }}{{ end }}
{{- end }}

{{- define "kvraft.redis.port" -}}
{{- .Values.ports.redis | default 6379 | int }}
{{- end }}

{{/* The ACL rules of each user but default, as JSON. */}}
{{- define "kvraft.redis.users" -}}
{{- $users := dict }}
{{- if .Values.serviceMonitor.enabled }}{{ $_ := set $users "prometheus" "+info" }}{{ end }}
{{- merge (dict) (.Values.redis.users | default dict) $users | toJson }}
{{- end }}

{{/* Not empty if the servers must wait for initial data. */}}
{{- define "kvraft.redis.hasInitialData" -}}
{{- with (.Values.redis).initialData }}{{ if or .url .claimName }}true{{ end }}{{ end }}
{{- end }}

{{/*
"loaded" once the Job has succeeded, and otherwise "pending". Later upgrades then create no Job, which would load the data
again if all volumes were lost. The StatefulSet keeps this state, because those upgrades delete the Job.
*/}}
{{- define "kvraft.redis.loadState" -}}
{{- $name := include "kvraft.fullname" . }}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | default dict }}
{{- $state := dig "metadata" "annotations" "kvraft/initial-data" "pending" $servers }}
{{- if $servers }}
{{- range (lookup "batch/v1" "Job" .Release.Namespace "" | default dict).items }}
{{- if and (eq (dig "metadata" "labels" "app" "" .) (print $name "-load")) (dig "status" "succeeded" 0 .) }}{{ $state = "loaded" }}{{ end }}
{{- end }}
{{- end }}
{{- $state }}
{{- end }}

{{/* A value of redis.config as redis.conf has it. YAML reads yes and no as booleans. */}}
{{- define "kvraft.redis.value" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}
{{- else if kindIs "string" . }}{{ trim . | default "\"\"" }}
{{- else }}{{ int64 . }}
{{- end }}
{{- end }}

{{/* The redis.conf of all servers. files/redis.sh adds the users. */}}
{{- define "kvraft.redis.conf" -}}
dir /var/lib/kvraft
replica-read-only no
{{- if not (include "kvraft.redis.passwordKey" .) }}
protected-mode no
{{- end }}
{{- if .Values.tls.enabled }}
port 0
tls-port {{ include "kvraft.redis.port" . }}
tls-replication yes
tls-auth-clients {{ include "kvraft.redis.value" .Values.tls.clientCertAuth }}
tls-cert-file /etc/kvraft/tls/tls.crt
tls-key-file /etc/kvraft/tls/tls.key
tls-ca-cert-file /etc/kvraft/tls/ca.crt
{{- else }}
port {{ include "kvraft.redis.port" . }}
{{- end }}
{{- range $name, $values := .Values.redis.config }}
{{- if eq $name "skip-unsupported" }}
{{- if eq (include "kvraft.redis.value" $values) "yes" }}
{{ $name }}
{{- end }}
{{- else if not (kindIs "invalid" $values) }}
{{- range kindIs "slice" $values | ternary $values (list $values) }}
{{ $name }} {{ include "kvraft.redis.value" . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The variables of a server. kvraft redis-server writes its own configuration, so "config" becomes variables too. */}}
{{- define "kvraft.redis.env" -}}
- { name: KVRAFT_PATH, value: /var/lib/kvraft/kvraft }
- { name: KVRAFT_HTTP_PORT, value: "{{ int .Values.ports.http }}" }
# An empty pod 0 waits for all others, because any of them can have the data.
- { name: KVRAFT_REPLICAS, value: "{{ sub (int .Values.replicas) 1 }}" }
{{- with include "kvraft.redis.passwordKey" . }}
- { name: PASSWORD_KEY, value: {{ quote . }} }
- { name: PASSWORDS_SECRET, value: {{ include "kvraft.passwordsName" $ | quote }} }
{{- end }}
{{- $variables := (.Files.Get "redis.json" | fromJson).variables }}
{{- range $name, $value := omit (.Values.config | default dict) "httpHosts" }}
{{- $text := kindIs "float64" $value | ternary (int64 $value) $value }}
- { name: {{ get $variables $name }}, value: {{ kindIs "slice" $value | ternary (join "," $value) $text | toString | quote }} }
{{- end }}
{{- end }}

{{/* The action of a probe. Takes the chart's context as "root", and the "path" at the HTTP port. */}}
{{- define "kvraft.redis.probe" -}}
{{- if .root.Values.tls.clientCertAuth -}}
exec: { command: [sh, /etc/kvraft/redis.sh, probe, {{ .path }}] }
{{- else -}}
httpGet: { port: http, path: {{ .path }}, scheme: {{ .root.Values.tls.enabled | ternary "HTTPS" "HTTP" }} }
{{- end }}
{{- end }}

{{/* A line for each value that the chosen mode cannot apply. */}}
{{- define "kvraft.redis.faults" -}}
{{- $redis := .Values.redis | default dict }}
{{- $data := $redis.initialData | default dict }}
{{- $requiresPassword := dig "requirePassword" true $redis }}
{{- $credentials := dict "redis.secretName" $redis.secretName "redis.passwordKey" $redis.passwordKey "redis.users" $redis.users }}
{{- if not $redis.enabled }}
{{- $others := dict "redis.config" $redis.config "redis.requirePassword" (not $requiresPassword) "redis.initialData" (values $data | compact) }}
{{- range $name, $value := merge $others $credentials }}
{{- if $value }}
{{ $name }} has no effect without redis.enabled
{{- end }}
{{- end }}
{{- else }}

{{- $rules := .Files.Get "redis.json" | fromJson }}
{{- $auth := .Values.auth }}
{{- range list
  (list "auth" (or $auth.enabled $auth.secretName $auth.roles $auth.users (not $auth.required) (not (dig "generate" true $auth))) "use redis.secretName, redis.users and redis.requirePassword")
  (list "clusterSecretName" .Values.clusterSecretName "the servers generate their own secret")
  (list "ports.client" (ne (int .Values.ports.client) 8000) "kvraft's commands use the Redis port")
  (list "ports.peer" (ne (int .Values.ports.peer) 9000) "the servers connect to each other at the Redis port")
  (list "ports.etcd" .Values.ports.etcd "install another release for that protocol")
  (list "ports.memcached" .Values.ports.memcached "install another release for that protocol")
  (list "tls.mode" (ne .Values.tls.mode "require") "the Redis port accepts either TLS or plaintext")
  (list "backup.user" .Values.backup.user "backups run as the user default")
}}
{{- if index . 1 }}
{{ first . }} does not apply with redis.enabled: {{ last . }}
{{- end }}
{{- end }}
{{- range $name, $_ := .Values.config }}
{{- with get $rules.withheldSettings $name }}
config.{{ $name }} does not apply with redis.enabled: {{ . }}
{{- end }}
{{- end }}

{{- range $name, $value := $credentials }}
{{- if and $value (not $requiresPassword) }}
{{ $name }} has no effect with redis.requirePassword=false
{{- end }}
{{- end }}
{{- if and $requiresPassword (not $redis.secretName) (not (include "kvraft.canLookUp" .)) }}
redis.enabled requires redis.secretName under Argo CD and helm template, where the chart cannot generate a password
{{- end }}
{{- $key := include "kvraft.redis.passwordKey" . }}
{{- range $name, $acl := $redis.users }}
{{- if or (has $name (list "default" "kvraft" $key)) (hasSuffix "-previous" $name) }}
redis.users.{{ $name }}: this name is reserved
{{- else if regexMatch "(?i)(^|\\s)[\"']?([><#!]|(nopass|resetpass|reset)[\"']?(\\s|$))" $acl }}
redis.users.{{ $name }} cannot set or remove passwords: put the password in the Secret, under the key {{ $name }}
{{- end }}
{{- end }}

{{- range $name, $values := $redis.config }}
{{- $rule := include "kvraft.redis.rule" (dict "name" $name "rules" $rules) | fromJson }}
{{- range kindIs "invalid" $values | ternary list (kindIs "slice" $values | ternary $values (list $values)) }}
{{- $value := include "kvraft.redis.value" . | trimAll "\"" }}
{{- if not $rule }}
redis.config.{{ $name }}: unknown directive
{{- else if and $rule.refusal (not (and $rule.unless (regexMatch $rule.unless $value))) }}
redis.config.{{ $name }}: {{ $rule.refusal }}
{{- end }}
{{- end }}
{{- end }}

{{- $hidden := dig "config" "rename-command" list $redis | toJson }}
{{- if and (regexMatch "(?i)\"(acl|replconf) " $hidden) (or .Values.backup.enabled (include "kvraft.redis.hasInitialData" .)) }}
redis.config.rename-command cannot hide ACL or REPLCONF, without which the backup and redis.initialData have no administrator
{{- end }}
{{- if ge (dig "config" "min-replicas-to-write" 0 $redis | int) (int .Values.replicas) }}
redis.config.min-replicas-to-write must be below replicas, or no write would succeed
{{- end }}
{{- range $data.extraArgs }}
{{- if regexMatch "^(--check|--follow|--detach|--dry-run|--discard|--yes|-y)$" . }}
redis.initialData.extraArgs cannot have {{ . }}: the Job loads the data once, and never replaces any
{{- end }}
{{- end }}
{{- if and $data.url $data.claimName }}
redis.initialData takes either url or claimName
{{- end }}
{{- range $name, $needed := dict "path" "claimName" "secretName" "url" "caSecretName" "url" "passwordKey" "secretName" }}
{{- if and (get $data $name) (not (get $data $needed)) }}
redis.initialData.{{ $name }} has no effect without redis.initialData.{{ $needed }}
{{- end }}
{{- end }}
{{- if regexMatch "^[^/]*//[^/@:]*:.*@" ($data.url | default "") }}
redis.initialData.url cannot contain a password: use redis.initialData.secretName
{{- end }}
{{- if not (include "kvraft.redis.hasInitialData" .) }}
{{- if or $data.extraArgs $data.extraEnv }}
redis.initialData.extraArgs and extraEnv have no effect without url or claimName
{{- end }}
{{- else if .Values.storage.ephemeral }}
redis.initialData is loaded only once, so it cannot be combined with storage.ephemeral
{{- else if and $data.claimName (eq $data.claimName (.Values.storage.existingClaim | default "")) }}
redis.initialData.claimName cannot be storage.existingClaim: a server loads Redis's files from its own volume by itself
{{- end }}
{{- if gt (int .Values.podDisruptionBudget.maxUnavailable) 1 }}
podDisruptionBudget.maxUnavailable must be 1 with redis.enabled, because only three of the servers may have a vote
{{- end }}
{{- end }}
{{- end }}

{{/* The first of the "rules" in redis.json that matches the "name" of a directive, as JSON. */}}
{{- define "kvraft.redis.rule" -}}
{{- $found := dict }}
{{- range .rules.directives }}
{{- if and (not $found) (regexMatch .names $.name) }}{{ $found = . }}{{ end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{/*
A line for each change that would leave an existing release without its data or its quorum. Where lookup does not work,
the API server still refuses another mode, because the selector of a StatefulSet is immutable.
*/}}
{{- define "kvraft.redis.upgradeFaults" -}}
{{- $name := include "kvraft.fullname" . }}
{{- $isRedis := include "kvraft.isRedis" . | empty | not }}
{{- $advice := "install another release, and copy the data to it" }}
{{- $servers := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if $servers }}
{{- $volume := dict }}
{{- range $servers.spec.template.spec.volumes }}{{ if eq .name "data" }}{{ $volume = . }}{{ end }}{{ end }}
{{- $storage := list (hasKey $volume "emptyDir") (dig "persistentVolumeClaim" "claimName" "" $volume) }}
{{- if ne (toJson $storage) (list (.Values.storage.ephemeral | default false) (.Values.storage.existingClaim | default "") | toJson) }}
storage.ephemeral and storage.existingClaim cannot change, because the servers would start without their data: {{ $advice }}
{{- end }}
{{- if ne $isRedis (hasKey $servers.spec.selector.matchLabels "kvraft/mode") }}
redis.enabled cannot change for the existing StatefulSet {{ $name }}: {{ $advice }}
{{- else if $isRedis }}
{{- if lt (int .Values.replicas) (int $servers.spec.replicas) }}
replicas cannot decrease with redis.enabled, because the pods that stop can be a majority of the voters: {{ $advice }}
{{- end }}
{{- if and (include "kvraft.redis.hasInitialData" .) (not (dig "metadata" "annotations" "kvraft/initial-data" "" $servers)) }}
redis.initialData applies only to a new release: run kvraft restore or kvraft import redis instead
{{- end }}
{{- end }}
{{- else if and (not .Values.storage.ephemeral) (not .Values.storage.existingClaim) }}
{{- $labels := dig "metadata" "labels" dict (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) | default dict) }}
{{- if and (eq (get $labels "app") $name) (ne $isRedis (hasKey $labels "kvraft/mode")) }}
the claim data-{{ $name }}-0 is from a release with redis.enabled={{ not $isRedis }}: set that, or use another name
{{- end }}
{{- end }}
{{- end }}
