{{- if .Values.backup.enabled }}
{{- $fullname := include "kvraft.fullname" . }}
{{- $name := print $fullname "-backup" }}
{{- $labels := include "kvraft.clientLabels" (list . "backup") | fromYaml }}
{{- $usesTls := include "kvraft.clientsUseTls" . }}
{{- $s3 := .Values.backup.s3 | default dict }}
{{- $isContinuous := include "kvraft.backupIsContinuous" . }}
{{- $claim := .Values.backup.storage.existingClaim }}
{{- if not (or $s3.url $claim) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $fullname }}-backups
  # The resource policy keeps the backups when the chart is uninstalled.
  {{- include "kvraft.metadata" (dict "root" . "labels" $labels "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
spec:
  {{- include "kvraft.claim" .Values.backup.storage | nindent 2 }}
---
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "kvraft.metadata" (dict "root" . "labels" $labels) | nindent 2 }}
spec:
  replicas: 1
  # Only one node can mount the volume.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: {{ $name }} } }
  template:
    metadata:
      {{- include "kvraft.metadata" (dict "root" . "labels" (merge (dict) $labels (.Values.backup.podLabels | default dict)) "annotations" .Values.backup.podAnnotations) | nindent 6 }}
    spec:
      {{- include "kvraft.podSettings" . | nindent 6 }}
      {{- with (.Values.affinity).nodeAffinity }}
      affinity: { nodeAffinity: {{ toJson . }} }
      {{- end }}
      {{- with .Values.backup.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      containers:
        - name: backup
          {{- include "kvraft.containerSettings" . | nindent 10 }}
          args:
            - backup
            {{- if .Values.backup.unencrypted }}
            - --unencrypted
            {{- end }}
            {{- if $isContinuous }}
            {{- with .Values.backup.continuous.every }}
            - --every={{ . }}
            {{- end }}
            {{- with .Values.backup.continuous.keepDays }}
            - --keep-days={{ int . }}
            {{- end }}
            - --continuous
            {{- else }}
            - --every={{ .Values.backup.every }}
            - --keep={{ int .Values.backup.keep }}
            {{- with int .Values.backup.keepDays }}
            - --keep-days={{ . }}
            {{- end }}
            {{- end }}
            - {{ $s3.url | default "/backups" | quote }}
          {{- with $s3.secretName }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          env:
            {{- with $s3.endpoint }}
            - { name: AWS_ENDPOINT_URL_S3, value: {{ quote . }} }
            {{- end }}
            {{- with $s3.region }}
            - { name: AWS_REGION, value: {{ quote . }} }
            {{- end }}
            {{- with .Values.backup.recipients }}
            - { name: KVRAFT_BACKUP_RECIPIENTS, value: {{ join "," . | quote }} }
            {{- end }}
            {{- include "kvraft.clientEnv" . | nindent 12 }}
            {{- with .Values.backup.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.backup.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- if or $usesTls $isContinuous (not $s3.url) }}
          volumeMounts:
            {{- if $isContinuous }}
            - { name: tmp, mountPath: /tmp }
            {{- end }}
            {{- if not $s3.url }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- if $usesTls }}
            - { name: tls, mountPath: /etc/kvraft, readOnly: true }
            {{- end }}
      volumes:
        {{- if $isContinuous }}
        # For the temporary files of a restore that runs in this pod.
        - { name: tmp, emptyDir: {} }
        {{- end }}
        {{- if not $s3.url }}
        - name: backups
          persistentVolumeClaim: { claimName: {{ with $claim }}{{ quote . }}{{ else }}{{ $fullname }}-backups{{ end }} }
        {{- end }}
        {{- if $usesTls }}
        {{- include "kvraft.clientTlsVolume" . | nindent 8 }}
        {{- end }}
          {{- end }}
{{- end }}
