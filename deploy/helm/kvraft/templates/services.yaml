# Gives each server a DNS name, which must also resolve while its pod is starting or leaving.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-servers
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
    app.kubernetes.io/component: servers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ .Release.Name | quote }} }
  ports:
    {{- range $name, $port := include "kvraft.clientPorts" . | fromJson }}
    - { name: {{ $name }}, port: {{ int $port }} }
    {{- end }}
    - { name: log, port: {{ int .Values.ports.peer }} }
---
# The service for clients. It routes to any ready server.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: { app: {{ .Release.Name | quote }} }
  ports:
    {{- range $name, $port := include "kvraft.clientPorts" . | fromJson }}
    - { name: {{ $name }}, port: {{ int $port }}, targetPort: {{ $name }} }
    {{- end }}
