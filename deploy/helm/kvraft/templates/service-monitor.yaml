{{- if .Values.serviceMonitor.enabled }}
{{- $tls := .Values.tls }}
{{- if .Values.auth.enabled }}
# A ServiceMonitor can take a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}-prometheus
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
data:
  username: {{ b64enc "prometheus" }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- merge (include "kvraft.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  # The job has the name of the release.
  jobLabel: app
  selector:
    matchLabels: { app: {{ .Release.Name | quote }}, app.kubernetes.io/component: servers }
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if include "kvraft.clientsUseTls" . }}
      scheme: https
      tlsConfig:
        serverName: {{ .Release.Name }}.{{ .Release.Namespace }}.svc
        ca: { secret: { name: {{ $tls.secretName | quote }}, key: ca.crt } }
        {{- if $tls.clientCertAuth }}
        {{- $client := $tls.clientSecretName | default $tls.secretName | quote }}
        cert: { secret: { name: {{ $client }}, key: tls.crt } }
        keySecret: { name: {{ $client }}, key: tls.key }
        {{- end }}
      {{- end }}
      {{- if .Values.auth.enabled }}
      basicAuth:
        username: { name: {{ .Release.Name }}-prometheus, key: username }
        password: { name: {{ .Values.auth.secretName | quote }}, key: prometheus }
      {{- end }}
{{- end }}
