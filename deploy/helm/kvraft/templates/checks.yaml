{{- /* The checks that involve several values, which values.schema.json cannot explain. */ -}}
{{- $fullname := include "kvraft.fullname" . }}
{{- $hasUsers := include "kvraft.hasUsers" . }}
{{- $isRedis := include "kvraft.isRedis" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,43}[a-z0-9])?$" $fullname) }}
{{- fail (printf "the name %s must start with a letter, and have at most 45 lowercase letters, digits and hyphens: change the release name, or set fullnameOverride" $fullname) }}
{{- end }}

{{- /* An alias cannot know whether a StatefulSet of 0.3.0 is its own. */}}
{{- $owner := include "kvraft.ownerOfReleaseName" . }}
{{- if and $owner (ne $fullname .Release.Name) }}
{{- if eq $owner .Chart.Name }}
{{- fail (printf "the name %s would replace the StatefulSet %s with an empty cluster: set fullnameOverride to %s" $fullname .Release.Name .Release.Name) }}
{{- else if and (eq $owner "kvraft") (not .Values.fullnameOverride) }}
{{- fail (printf "set %s.fullnameOverride to %s to keep the existing servers, or to %s for a new cluster" .Chart.Name .Release.Name $fullname) }}
{{- end }}
{{- end }}

{{- range list "kvraft.redis.upgradeFaults" "kvraft.redis.faults" "kvraft.configFaults" }}
{{- with include . $ | trim }}
{{- fail . }}
{{- end }}
{{- end }}

{{- $variables := list "POD_NAME" "POD_NAMESPACE" "KVRAFT_PATH" "KVRAFT_CONFIG" "KVRAFT_LOG_LEVEL" "KVRAFT_HTTP_HOSTS" }}
{{- if $isRedis }}
{{- range include "kvraft.redis.env" . | fromYamlArray }}{{ $variables = append $variables .name }}{{ end }}
{{- end }}
{{- range .Values.extraEnv }}
{{- if has .name $variables }}
{{- fail (printf "extraEnv cannot set %s, which the chart sets" .name) }}
{{- end }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if or (has .name (list "config" "passwords" "data")) (and $isRedis (eq .name "tmp")) }}
{{- fail (printf "extraVolumes cannot have the name %s, which the chart uses" .name) }}
{{- end }}
{{- end }}

{{- with .Values.storage }}
{{- if gt (list .ephemeral .existingClaim .className | compact | len) 1 }}
{{- fail "storage takes only one of className, existingClaim and ephemeral" }}
{{- end }}
{{- if and .existingClaim (gt (int $.Values.replicas) 1) }}
{{- fail (printf "storage.existingClaim requires replicas=1: for several servers, create claims named data-%s-0, data-%s-1 and so on" $fullname $fullname) }}
{{- end }}
{{- end }}
{{- with .Values.backup }}
{{- if and .storage.existingClaim (or .storage.className (.s3).url) }}
{{- fail "backup.storage.existingClaim cannot be combined with backup.storage.className or backup.s3.url" }}
{{- end }}
{{- end }}
{{- if and (.Values.prometheusRule).enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled requires serviceMonitor.enabled, whose job the rules select" }}
{{- end }}

{{- with .Values.service }}
{{- if and (or .loadBalancerSourceRanges .loadBalancerClass) (ne .type "LoadBalancer") }}
{{- fail "service.loadBalancerSourceRanges and service.loadBalancerClass require service.type LoadBalancer" }}
{{- end }}
{{- if and (or .nodePorts .externalTrafficPolicy) (eq .type "ClusterIP") }}
{{- fail "service.nodePorts and service.externalTrafficPolicy require service.type NodePort or LoadBalancer" }}
{{- end }}
{{- range $name, $_ := .nodePorts }}
{{- if not (hasKey (include "kvraft.clientPorts" $ | fromJson) $name) }}
{{- fail (printf "service.nodePorts.%s is not an enabled client port" $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- $used := dict }}
{{- range $name, $port := $isRedis | empty | ternary .Values.ports (include "kvraft.clientPorts" . | fromJson) }}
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

{{- if and .Values.ports.sentinel (not .Values.ports.redis) (not $isRedis) }}
{{- fail "ports.sentinel requires ports.redis" }}
{{- end }}

{{- range $name, $labels := pick .Values "podLabels" "commonLabels" }}
{{- if hasKey ($labels | default dict) "app" }}
{{- fail (printf "%s cannot set the label app, which selects the servers" $name) }}
{{- end }}
{{- end }}

{{- if and (include "kvraft.backupIsContinuous" .) (not .Values.backup.enabled) }}
{{- fail "backup.continuous.enabled has no effect without backup.enabled" }}
{{- end }}
{{- if and .Values.backup.user (not $hasUsers) }}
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
{{- if and .enabled (not .secretName) (not (include "kvraft.canLookUp" $)) }}
{{- fail "auth.enabled requires auth.secretName: a Secret with the password of admin and of each other user. Under Argo CD and helm template, the chart cannot generate passwords" }}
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

{{- $config := .Values.config | default dict }}
{{- if and (dig "protectedMode" true $config) (not $isRedis) }}
{{- if and $hasUsers (not .Values.auth.required) }}
{{- fail "auth.required=false needs config.protectedMode=false, or the servers refuse applications, Prometheus and the backup even with their passwords: set that too, or remove auth.required" }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled (not (or $hasUsers .Values.tls.clientCertAuth $config.publicMetrics)) }}
{{- fail "serviceMonitor.enabled needs auth.enabled, or config.publicMetrics=true to serve the metrics without a login" }}
{{- end }}
{{- end }}
