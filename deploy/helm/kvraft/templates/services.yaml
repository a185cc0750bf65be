{{- $fullname := include "kvraft.fullname" . -}}
# Gives each server a DNS name, which must also resolve while its pod is starting or leaving.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname }}-servers
  {{- include "kvraft.metadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "servers")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: {{ $fullname | quote }} }
  ports:
    {{- range $name, $port := include "kvraft.podPorts" . | fromJson }}
    - { name: {{ $name }}, port: {{ int $port }} }
    {{- end }}
    {{- if not (include "kvraft.isRedis" .) }}
    - { name: log, port: {{ int .Values.ports.peer }} }
    {{- end }}
---
# The service for clients. It routes to any ready server.
apiVersion: v1
kind: Service
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" . "labels" .Values.service.labels "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  {{- range $name, $value := pick .Values.service "loadBalancerSourceRanges" "loadBalancerClass" "externalTrafficPolicy" }}
  {{- if $value }}
  {{ $name }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  selector: { app: {{ $fullname | quote }} }
  ports:
    {{- range $name, $port := include "kvraft.clientPorts" . | fromJson }}
    - { name: {{ $name }}, port: {{ int $port }}, targetPort: {{ hasKey (include "kvraft.podPorts" $ | fromJson) $name | ternary $name "redis" }}{{ with get ($.Values.service.nodePorts | default dict) $name }}, nodePort: {{ int . }}{{ end }} }
    {{- end }}
