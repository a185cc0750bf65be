{{- $name := include "kvraft.fullname" . }}
{{- $annotations := dict "kvraft/chart" .Chart.Name }}
{{- if include "kvraft.generatesPasswords" . }}{{ $_ := set $annotations "kvraft/generated-passwords" "true" }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  {{- include "kvraft.metadata" (dict "root" . "annotations" (merge $annotations (.Values.statefulSetAnnotations | default dict))) | nindent 2 }}
spec:
  serviceName: {{ $name }}-servers
  replicas: {{ int .Values.replicas }}
  # Start all pods at once: no server becomes ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  # With an explicit partition, a pod that is deleted during an update returns with the new version.
  updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 0 } }
  selector: {{ include "kvraft.selector" . }}
  template:
    metadata:
      labels:
        {{- merge (include "kvraft.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- with merge (dict) (.Values.podAnnotations | default dict) (.Values.commonAnnotations | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # The configuration. Unlike a ConfigMap, an annotation changes only when its pod is replaced, so the
        # probes of running pods keep working during a rolling update.
        kvraft/template: |
          {{- include "kvraft.template" . | nindent 10 }}
    spec:
      serviceAccountName: {{ $name | quote }}
      # A pod usually stops within seconds. It keeps running while the quorum depends on it, and after a scale-down
      # until it has left the cluster.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 1800 | int }}
      {{- include "kvraft.podSettings" . | nindent 6 }}
      {{- with include "kvraft.placement" . | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with .Values.extraInitContainers }}
      initContainers:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: kvraft
          {{- include "kvraft.containerSettings" . | nindent 10 }}
          args:
            - pod
            - $(POD_NAME).{{ $name }}-servers.$(POD_NAMESPACE).svc
            - --template=/etc/kvraft/template.json
            - --service-account=/etc/kvraft/kubernetes
            {{- if include "kvraft.hasUsers" . }}
            - --users=/etc/kvraft/users.json
            {{- end }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: KVRAFT_PATH, value: /var/lib/kvraft }
            # The server writes this file. The probes and commands that run in the pod read it.
            - { name: KVRAFT_CONFIG, value: /var/lib/kvraft/config.json }
            - { name: KVRAFT_LOG_LEVEL, value: {{ .Values.logLevel | default "info" }} }
            - name: KVRAFT_HTTP_HOSTS
              value: {{ include "kvraft.httpHosts" . | quote }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            {{- range $protocol, $port := include "kvraft.clientPorts" . | fromJson }}
            - { name: {{ $protocol }}, containerPort: {{ int $port }} }
            {{- end }}
            - { name: log, containerPort: {{ int .Values.ports.peer }} }
          # `kvraft probe` reads the configuration, so these probes also work with TLS. With --local, an
          # outage of the cluster's DNS does not fail them.
          readinessProbe:
            exec: { command: [kvraft, probe, --local] }
            periodSeconds: 10
            timeoutSeconds: 5
          # A server exits on fatal errors. This probe is lenient: it should catch a hung server, not a busy one.
          livenessProbe:
            exec: { command: [kvraft, probe, --local, --live] }
            initialDelaySeconds: 60
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
            terminationGracePeriodSeconds: 30
          {{- with .Values.resources }}
          resources:
            {{- include "kvraft.resources" . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/kvraft, readOnly: true }
            {{- if include "kvraft.hasUsers" . }}
            - { name: passwords, mountPath: /etc/kvraft-passwords, readOnly: true }
            {{- end }}
            - { name: data, mountPath: /var/lib/kvraft }
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.extraContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              - downwardAPI:
                  items:
                    - path: template.json
                      fieldRef: { fieldPath: "metadata.annotations['kvraft/template']" }
              - secret:
                  name: {{ .Values.clusterSecretName | default $name | quote }}
                  items: [{ key: cluster-secret, path: cluster-secret }]
              - serviceAccountToken: { path: kubernetes/token }
              - configMap:
                  name: kube-root-ca.crt
                  items: [{ key: ca.crt, path: kubernetes/ca.crt }]
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ .Values.tls.secretName | quote }}
                  items:
                    {{- range list "tls.crt" "tls.key" "ca.crt" }}
                    - { key: {{ . }}, path: tls/{{ . }} }
                    {{- end }}
              {{- end }}
              {{- if include "kvraft.hasUsers" . }}
              - configMap: { name: {{ $name }}-users }
        - name: passwords
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: { name: {{ include "kvraft.passwordsName" . | quote }} }
              {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "kvraft.claim" .Values.storage | nindent 8 }}
