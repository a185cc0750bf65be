{{- if .Values.backup.enabled }}
{{- $fullname := include "kvraft.fullname" . }}
{{- $name := print $fullname "-backup" }}
{{- /* The pod must not match a selector of the servers' labels. */}}
{{- $labels := dict "app" $name "app.kubernetes.io/name" (print (.Values.nameOverride | default "kvraft") "-backup") }}
{{- $usesTls := include "kvraft.clientsUseTls" . }}
{{- $tls := .Values.tls }}
{{- $s3 := .Values.backup.s3 | default dict }}
{{- $isContinuous := include "kvraft.backupIsContinuous" . }}
{{- $user := include "kvraft.backupUser" . }}
{{- if not $s3.url }}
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
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KVRAFT_SERVERS, value: '{{ $fullname }}.$(POD_NAMESPACE).svc:{{ int .Values.ports.client }}' }
            {{- if $usesTls }}
            - { name: KVRAFT_CA, value: /etc/kvraft/ca.crt }
            {{- if $tls.clientCertAuth }}
            - { name: KVRAFT_CERT, value: /etc/kvraft/tls.crt }
            - { name: KVRAFT_KEY, value: /etc/kvraft/tls.key }
            {{- end }}
            {{- end }}
            {{- if include "kvraft.hasUsers" . }}
            - { name: KVRAFT_USER, value: {{ quote $user }} }
            - name: KVRAFT_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ include "kvraft.passwordsName" . | quote }}, key: {{ quote $user }} } }
            {{- else }}
            # Without users, the cluster secret is the credential that protected mode accepts.
            - name: KVRAFT_CLUSTER_SECRET
              valueFrom: { secretKeyRef: { name: {{ .Values.clusterSecretName | default $fullname | quote }}, key: cluster-secret } }
            {{- end }}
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
          persistentVolumeClaim: { claimName: {{ $fullname }}-backups }
        {{- end }}
        {{- if $usesTls }}
        - name: tls
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ $tls.secretName | quote }}
                  items: [{ key: ca.crt, path: ca.crt }]
              {{- if $tls.clientCertAuth }}
              - secret:
                  name: {{ $tls.clientSecretName | default $tls.secretName | quote }}
                  items: [{ key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
              {{- end }}
        {{- end }}
          {{- end }}
{{- end }}
