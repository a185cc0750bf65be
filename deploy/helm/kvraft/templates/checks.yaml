{{- /* The checks that involve several values, which values.schema.json cannot explain. */ -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,43}[a-z0-9])?$" .Release.Name) }}
{{- fail "the release name must start with a letter, and have at most 45 lowercase letters, digits and hyphens" }}
{{- end }}

{{- $used := dict }}
{{- range $name, $port := .Values.ports }}
{{- $key := int $port | toString }}
{{- if and $port (hasKey $used $key) }}
{{- fail (printf "ports.%s and ports.%s are both %s" (get $used $key) $name $key) }}
{{- end }}
{{- $_ := set $used $key $name }}
{{- end }}

{{- $tolerated := max 1 (div (sub (int .Values.replicas) 1) 2) }}
{{- if gt (int .Values.podDisruptionBudget.maxUnavailable) $tolerated }}
{{- fail (printf "podDisruptionBudget.maxUnavailable must be at most %d, or evictions could take the quorum of %d servers" $tolerated (int .Values.replicas)) }}
{{- end }}

{{- if and .Values.ports.sentinel (not .Values.ports.redis) }}
{{- fail "ports.sentinel requires ports.redis" }}
{{- end }}

{{- if hasKey (.Values.podLabels | default dict) "app" }}
{{- fail "podLabels cannot set the label app, which selects the servers" }}
{{- end }}

{{- if and (include "kvraft.backupIsContinuous" .) (not .Values.backup.enabled) }}
{{- fail "backup.continuous.enabled has no effect without backup.enabled" }}
{{- end }}
{{- if and .Values.backup.user (not .Values.auth.enabled) }}
{{- fail "backup.user has no effect without auth.enabled" }}
{{- end }}

{{- with .Values.tls }}
{{- if and .enabled (not .secretName) }}
{{- fail "tls.enabled requires tls.secretName: a Secret with tls.crt, tls.key and ca.crt" }}
{{- end }}
{{- if and (not .enabled) .clientCertAuth }}
{{- fail "tls.clientCertAuth has no effect without tls.enabled" }}
{{- end }}
{{- end }}

{{- with .Values.auth }}
{{- if and .enabled (not .secretName) }}
{{- fail "auth.enabled requires auth.secretName: a Secret with the password of admin and of each other user" }}
{{- end }}
{{- if and (not .enabled) (or .users .roles) }}
{{- fail "auth.users and auth.roles have no effect without auth.enabled" }}
{{- end }}
{{- if hasKey .roles "admin" }}
{{- fail "auth.roles.admin: this role is built in" }}
{{- end }}
{{- if hasKey .users "admin" }}
{{- fail "auth.users.admin: the chart always creates this user" }}
{{- end }}
{{- range $name, $user := .users }}
{{- range $user.roles }}
{{- if not (or (eq . "admin") (hasKey $.Values.auth.roles .)) }}
{{- fail (printf "auth.users.%s: the role %s is not in auth.roles" $name .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
