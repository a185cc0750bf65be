{{- if .Values.serviceMonitor.enabled }}
{{- $fullname := include "kvraft.fullname" . }}
{{- $tls := .Values.tls }}
{{- if include "kvraft.hasUsers" . }}
# A ServiceMonitor can take a user name only from a Secret.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $fullname }}-prometheus
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
data:
  username: {{ b64enc "prometheus" }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" . "labels" (omit .Values.serviceMonitor.labels "app")) | nindent 2 }}
spec:
  # The job has the name of the StatefulSet.
  jobLabel: app
  selector:
    matchLabels: { app: {{ $fullname | quote }}, app.kubernetes.io/component: servers }
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      {{- if include "kvraft.clientsUseTls" . }}
      scheme: https
      tlsConfig:
        serverName: {{ $fullname }}.{{ .Release.Namespace }}.svc
        ca: { secret: { name: {{ $tls.secretName | quote }}, key: ca.crt } }
        {{- if $tls.clientCertAuth }}
        {{- $client := $tls.clientSecretName | default $tls.secretName | quote }}
        cert: { secret: { name: {{ $client }}, key: tls.crt } }
        keySecret: { name: {{ $client }}, key: tls.key }
        {{- end }}
      {{- end }}
      {{- if include "kvraft.hasUsers" . }}
      basicAuth:
        username: { name: {{ $fullname }}-prometheus, key: username }
        password: { name: {{ include "kvraft.passwordsName" . | quote }}, key: prometheus }
      {{- end }}
{{- end }}
