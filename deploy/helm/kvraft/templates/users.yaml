{{- if and (include "kvraft.hasUsers" .) (not (include "kvraft.isRedis" .)) }}
{{- $fullname := include "kvraft.fullname" . }}
{{- $declared := dict "admin" (dict "roles" (list "admin")) }}
{{- if .Values.serviceMonitor.enabled }}
{{- $_ := set $declared "prometheus" (dict "roles" list) }}
{{- end }}
{{- range $name, $user := .Values.auth.users }}
{{- $_ := set $declared $name $user }}
{{- end }}
{{- $declaredRoles := deepCopy .Values.auth.roles }}
{{- if not .Values.auth.enabled }}
{{- $_ := set $declared "default" (dict "roles" (list "all-keys")) }}
{{- $_ := set $declaredRoles "all-keys" (dict "read" (list "") "write" (list "")) }}
{{- end }}
{{- $backupUser := include "kvraft.backupUser" . }}
{{- if and .Values.backup.enabled (ne $backupUser "admin") }}
{{- if or (hasKey $declared $backupUser) (hasKey $declaredRoles $backupUser) }}
{{- fail (printf "the chart creates the user and the role %s for backups, but that name is taken: set backup.user to another" $backupUser) }}
{{- end }}
{{- $_ := set $declared $backupUser (dict "roles" (list $backupUser)) }}
{{- $_ := set $declaredRoles $backupUser (dict "backup" true) }}
{{- end }}
{{- $users := list }}
{{- range $name, $user := $declared }}
{{- $entry := dict "name" $name "roles" $user.roles }}
{{- if dig "password" true $user }}
{{- $_ := set $entry "passwordFile" (print "/etc/kvraft-passwords/" $name) }}
{{- end }}
{{- $users = append $users $entry }}
{{- end }}
{{- $roles := list }}
{{- range $name, $role := $declaredRoles }}
{{- $entry := dict "name" $name "read" ($role.read | default list) "write" ($role.write | default list) }}
{{- if $role.backup }}
{{- $_ := set $entry "backup" true }}
{{- end }}
{{- range $field := list "deny" "allow" "rules" }}
{{- with get $role $field }}
{{- $_ := set $entry $field . }}
{{- end }}
{{- end }}
{{- $roles = append $roles $entry }}
{{- end }}
# The leader applies changes to this file and to the passwords without a restart.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-users
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
data:
  users.json: |
    {{- dict "required" .Values.auth.required "roles" $roles "users" $users | toPrettyJson | nindent 4 }}
{{- end }}
