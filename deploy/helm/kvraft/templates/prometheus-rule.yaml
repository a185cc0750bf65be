{{- if (.Values.prometheusRule).enabled }}
{{- $fullname := include "kvraft.fullname" . }}
{{- $scope := printf "job=%q,namespace=%q" $fullname .Release.Namespace }}
{{- $unknown := .Values.prometheusRule.disabled | default list }}
{{- $groups := list }}
{{- range (.Files.Get "files/alerts.yaml" | fromYaml).groups }}
{{- $rules := list }}
{{- range .rules }}
{{- $unknown = without $unknown .alert }}
{{- if not (has .alert ($.Values.prometheusRule.disabled | default list)) }}
{{- /* An aggregation drops these labels, by which Alertmanager routes and distinguishes releases. */}}
{{- $labels := merge (dict "job" $fullname "namespace" $.Release.Namespace) .labels }}
{{- $rules = append $rules (merge (dict "expr" (replace "job=\"kvraft\"" $scope .expr) "labels" $labels) .) }}
{{- end }}
{{- end }}
{{- if $rules }}{{ $groups = append $groups (set . "rules" $rules) }}{{ end }}
{{- end }}
{{- with $unknown }}
{{- fail (printf "prometheusRule.disabled: unknown alert %s" (join ", " .)) }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" . "labels" (omit (.Values.prometheusRule.labels | default dict) "app")) | nindent 2 }}
spec:
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
