{{- if .Values.backup.enabled }}
{{- $name := print .Release.Name "-backup" }}
{{- $usesTls := include "kvraft.clientsUseTls" . }}
{{- $tls := .Values.tls }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}-backups
  labels: { app: {{ $name }} }
  # Uninstalling the chart must not delete the backups.
  annotations: { helm.sh/resource-policy: keep }
spec:
  {{- include "kvraft.claim" .Values.backup.storage | nindent 2 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: { app: {{ $name }} }
spec:
  replicas: 1
  # Never run two pods that write to the same volume.
  strategy: { type: Recreate }
  selector: { matchLabels: { app: {{ $name }} } }
  template:
    metadata:
      labels: { app: {{ $name }} }
    spec:
      {{- include "kvraft.podSettings" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "kvraft.containerSettings" . | nindent 10 }}
          args:
            - backup
            - --every={{ .Values.backup.every }}
            - --keep={{ int .Values.backup.keep }}
            - --keep-days={{ int .Values.backup.keepDays }}
            - /backups
          env:
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KVRAFT_SERVERS, value: '{{ .Release.Name }}.$(POD_NAMESPACE).svc:{{ int .Values.ports.client }}' }
            {{- if $usesTls }}
            - { name: KVRAFT_CA, value: /etc/kvraft/ca.crt }
            {{- if $tls.clientCertAuth }}
            - { name: KVRAFT_CERT, value: /etc/kvraft/tls.crt }
            - { name: KVRAFT_KEY, value: /etc/kvraft/tls.key }
            {{- end }}
            {{- end }}
            {{- if .Values.auth.enabled }}
            - { name: KVRAFT_USER, value: admin }
            - name: KVRAFT_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ .Values.auth.secretName | quote }}, key: admin } }
            {{- end }}
          {{- with .Values.backup.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: backups, mountPath: /backups }
            {{- if $usesTls }}
            - { name: tls, mountPath: /etc/kvraft, readOnly: true }
            {{- end }}
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: {{ .Release.Name }}-backups }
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
