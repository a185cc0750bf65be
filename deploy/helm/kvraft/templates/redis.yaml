{{- if include "kvraft.isRedis" . }}
{{- $fullname := include "kvraft.fullname" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-scripts
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
data:
  redis.sh: |
    {{- .Files.Get "files/redis.sh" | trim | nindent 4 }}
{{- if and (include "kvraft.redis.hasInitialData" .) (eq (include "kvraft.redis.loadState" .) "pending") }}
{{- $template := include "kvraft.redis.loader" . }}
---
# Loads the initial data, unless the cluster has ever had other data. The servers are unready until then.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job's template is immutable, so another one needs another name.
  name: {{ $fullname }}-load-{{ sha256sum $template | trunc 8 }}
  {{- include "kvraft.metadata" (dict "root" . "labels" (include "kvraft.clientLabels" (list . "load") | fromYaml)) | nindent 2 }}
spec:
  # The source can be unavailable for long, and a load resumes.
  backoffLimit: 1000
  template:
    {{- $template | nindent 4 }}
{{- end }}
{{- end }}

{{- define "kvraft.redis.loader" -}}
{{- $data := .Values.redis.initialData -}}
metadata:
  {{- include "kvraft.metadata" (dict "root" . "labels" (include "kvraft.clientLabels" (list . "load") | fromYaml)) | nindent 2 }}
spec:
  restartPolicy: OnFailure
  {{- include "kvraft.podSettings" . | nindent 2 }}
  {{- with (.Values.affinity).nodeAffinity }}
  affinity: { nodeAffinity: {{ toJson . }} }
  {{- end }}
  containers:
    - name: load
      {{- include "kvraft.containerSettings" . | nindent 6 }}
      command: [tini, -g, --, sh, /etc/kvraft-scripts/redis.sh, load]
      {{- $source := $data.url | empty | ternary (list "file" (clean (print "/initial-data/" ($data.path | default "")))) (list "redis" $data.url) }}
      {{- if $data.caSecretName }}{{ $source = concat $source (list "--redis-ca" "/etc/kvraft-source/ca.crt") }}{{ end }}
      args: {{ concat $source ($data.extraArgs | default list) | toJson }}
      env:
        {{- include "kvraft.clientEnv" . | nindent 8 }}
        {{- with $data.secretName }}
        - name: KVRAFT_REDIS_PASSWORD
          valueFrom: { secretKeyRef: { name: {{ quote . }}, key: {{ $data.passwordKey | default "default" | quote }} } }
        {{- end }}
        {{- with $data.extraEnv }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.backup.resources }}
      resources:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      volumeMounts:
        - { name: scripts, mountPath: /etc/kvraft-scripts, readOnly: true }
        - { name: tmp, mountPath: /tmp }
        {{- if $data.claimName }}
        - { name: source, mountPath: /initial-data, readOnly: true }
        {{- end }}
        {{- if $data.caSecretName }}
        - { name: source-ca, mountPath: /etc/kvraft-source, readOnly: true }
        {{- end }}
        {{- if .Values.tls.enabled }}
        - { name: tls, mountPath: /etc/kvraft, readOnly: true }
        {{- end }}
  volumes:
    - name: scripts
      projected: { sources: [{ configMap: { name: {{ include "kvraft.fullname" . }}-scripts } }] }
    - { name: tmp, emptyDir: {} }
    {{- with $data.claimName }}
    # Without readOnly here, Kubernetes gives the pod's fsGroup access to the files of Redis's user.
    - { name: source, persistentVolumeClaim: { claimName: {{ quote . }} } }
    {{- end }}
    {{- with $data.caSecretName }}
    - name: source-ca
      projected: { sources: [{ secret: { name: {{ quote . }}, items: [{ key: ca.crt, path: ca.crt }] } }] }
    {{- end }}
    {{- if .Values.tls.enabled }}
    {{- include "kvraft.clientTlsVolume" . | nindent 4 }}
    {{- end }}
{{- end }}
