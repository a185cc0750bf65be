{{/* The checks of "config" that values.schema.json cannot express. Their limits are in settings.json, which is generated from the server's. */}}

{{/* A line for each reason why a server would refuse "config". */}}
{{- define "kvraft.configFaults" -}}
{{- $rules := .Files.Get "settings.json" | fromJson }}
{{- $config := .Values.config | default dict }}
{{- $values := mustMergeOverwrite (dict) $rules.defaults $config }}

{{- range $rules.durations }}
{{- if hasKey $config .name }}
{{- $given := get $config .name }}
{{- $ms := include "kvraft.milliseconds" (dict "duration" $given "units" $rules.durationUnits) }}
{{- $_ := set $values .name (float64 $ms) }}
{{- if not $ms }}
config.{{ .name }} must be a duration such as 500 (milliseconds) or "30s", got {{ toJson $given }}
{{- else if or (lt (float64 $ms) .min) (gt (float64 $ms) .max) }}
config.{{ .name }} must be between {{ int64 .min }} and {{ int64 .max }} milliseconds, got {{ toJson (float64 $ms) }}
{{- end }}
{{- end }}
{{- end }}

{{- range $rules.minimums }}
{{- $value := get $values .name }}
{{- $other := get $values .of }}
{{- if lt (float64 $value) (mulf .factor (float64 $other)) }}
config.{{ .name }} ({{ toJson $value }}) must be at least {{ .text }} ({{ toJson $other }})
{{- end }}
{{- end }}

{{- $hosts := regexFindAll "[^,\\s]+" (include "kvraft.httpHosts" .) -1 }}
{{- if gt (len $hosts) (int $rules.httpHostsMax) }}
config.httpHosts has {{ len $hosts }} names together with those of the Service; the maximum is {{ int $rules.httpHostsMax }}
{{- end }}

{{- range $name, $entries := pick $config "redisAnnounce" "sentinelAnnounce" }}
{{- $servers := list }}
{{- range $entries }}
{{- $entry := regexReplaceAll "^[\\pZ\\pC]+|[\\pZ\\pC]+$" . "" }}
{{- $port := regexFind ":[0-9]+$" $entry | trimPrefix ":" | default "1" | float64 }}
{{- $server := regexFind "^[0-9]+=" $entry | trimSuffix "=" | default "-1" | float64 }}
{{- if or (not (regexMatch $rules.announcement.pattern $entry)) (lt $port 1.0) (gt $port $rules.announcement.portMax) }}
config.{{ $name }}: expected [id=]host[:port], got {{ toJson . }}
{{- else if has $server $servers }}
config.{{ $name }}: {{ toJson . }} applies to the same servers as an earlier entry
{{- end }}
{{- $servers = append $servers $server }}
{{- end }}
{{- end }}
{{- end }}

{{/* The milliseconds of a "duration", which is a number of them or a string such as 1m30s, or nothing if it is invalid. */}}
{{- define "kvraft.milliseconds" -}}
{{- if kindIs "string" .duration }}
{{- $text := regexReplaceAll "^([0-9.]+)$" (.duration | trim | lower) "${1}ms" }}
{{- $part := "[0-9]+(\\.[0-9]+)?\\s*[a-z]+\\s*" }}
{{- $isValid := regexMatch (printf "^(%s)+$" $part) $text }}
{{- $sum := 0 }}
{{- range regexFindAll $part $text -1 }}
{{- $unit := regexFind "[a-z]+" . }}
{{- $unitMs := 0 }}
{{- range $.units }}{{ if regexMatch .pattern $unit }}{{ $unitMs = .ms }}{{ end }}{{ end }}
{{- $isValid = and $isValid $unitMs }}
{{- $sum = addf $sum (mulf (regexFind "[0-9.]+" .) $unitMs) }}
{{- end }}
{{- if and $isValid (or (round $sum 0) (not $sum)) }}{{ round $sum 0 }}{{ end }}
{{- else }}
{{- .duration }}
{{- end }}
{{- end }}

{{/* The value of KVRAFT_HTTP_HOSTS: the names of the Service, and those in "config". */}}
{{- define "kvraft.httpHosts" -}}
{{- $service := print (include "kvraft.fullname" .) ".$(POD_NAMESPACE)" }}
{{- concat (list $service (print $service ".svc")) (dig "httpHosts" list (.Values.config | default dict)) | join "," }}
{{- end }}
