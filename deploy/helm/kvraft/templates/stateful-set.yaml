{{- $name := include "kvraft.fullname" . }}
{{- $isRedis := include "kvraft.isRedis" . }}
{{- $mode := $isRedis | empty | ternary dict (dict "kvraft/mode" "redis") }}
{{- $annotations := dict "kvraft/chart" .Chart.Name }}
{{- if include "kvraft.redis.hasInitialData" . }}{{ $_ := set $annotations "kvraft/initial-data" (include "kvraft.redis.loadState" .) }}{{ end }}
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
  {{- if $isRedis }}
  # The modes store their data differently. A selector cannot change, and the volume claims get its labels.
  selector: { matchLabels: {{ merge (dict "app" $name) $mode | toJson }} }
  {{- else }}
  selector: {{ include "kvraft.selector" . }}
  {{- end }}
  template:
    metadata:
      labels:
        {{- merge (include "kvraft.labels" . | fromYaml) $mode (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- with merge (dict) (.Values.podAnnotations | default dict) (.Values.commonAnnotations | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # The configuration. Unlike a ConfigMap, an annotation changes only when its pod is replaced, so the
        # probes of running pods keep working during a rolling update.
        kvraft/template: |
          {{- include ($isRedis | empty | ternary "kvraft.template" "kvraft.redis.conf") . | nindent 10 }}
        {{- if $isRedis }}
        kvraft/users: |
          {{- range $user, $rules := include "kvraft.redis.users" . | fromJson }}
          {{ $user }} {{ $rules }}
          {{- end }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name | quote }}
      {{- if not $isRedis }}
      # A pod usually stops within seconds. It keeps running while the quorum depends on it, and after a scale-down
      # until it has left the cluster.
      {{- end }}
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
          {{- if $isRedis }}
          command: [tini, --, sh, /etc/kvraft/redis.sh, serve]
          # Pod 0 is the primary, because its replicaof is its own address.
          args:
            - --replica-announce-ip $(POD_NAME).{{ $name }}-servers.$(POD_NAMESPACE).svc
            - --replicaof {{ $name }}-0.{{ $name }}-servers.$(POD_NAMESPACE).svc {{ include "kvraft.redis.port" . }}
          lifecycle:
            preStop:
              exec: { command: [sh, /etc/kvraft/redis.sh, before_stop, {{ $name }}.{{ .Release.Namespace }}.svc] }
          {{- else }}
          args:
            - pod
            - $(POD_NAME).{{ $name }}-servers.$(POD_NAMESPACE).svc
            - --template=/etc/kvraft/template.json
            - --service-account=/etc/kvraft/kubernetes
            {{- if include "kvraft.hasUsers" . }}
            - --users=/etc/kvraft/users.json
            {{- end }}
          {{- end }}
          env:
            - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            {{- if $isRedis }}
            {{- include "kvraft.redis.env" . | nindent 12 }}
            {{- else }}
            - { name: KVRAFT_PATH, value: /var/lib/kvraft }
            # The server writes this file. The probes and commands that run in the pod read it.
            - { name: KVRAFT_CONFIG, value: /var/lib/kvraft/config.json }
            {{- end }}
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
            {{- range $protocol, $port := include "kvraft.podPorts" . | fromJson }}
            - { name: {{ $protocol }}, containerPort: {{ int $port }} }
            {{- end }}
          {{- if not $isRedis }}
            - { name: log, containerPort: {{ int .Values.ports.peer }} }
          # `kvraft probe` reads the configuration, so these probes also work with TLS. With --local, an
          # outage of the cluster's DNS does not fail them.
          {{- else if include "kvraft.redis.hasInitialData" . }}
          # Applications must not see an empty store, however long the load takes.
          startupProbe:
            exec: { command: [sh, /etc/kvraft/redis.sh, has_initial_data] }
            periodSeconds: 10
            timeoutSeconds: 30
            failureThreshold: 1000000
          {{- end }}
          readinessProbe:
            {{- if $isRedis }}
            {{- include "kvraft.redis.probe" (dict "root" . "path" "/readyz") | nindent 12 }}
            {{- else }}
            exec: { command: [kvraft, probe, --local] }
            {{- end }}
            periodSeconds: 10
            timeoutSeconds: 5
          # A server exits on fatal errors. This probe is lenient: it should catch a hung server, not a busy one.
          livenessProbe:
            {{- if $isRedis }}
            {{- include "kvraft.redis.probe" (dict "root" . "path" "/livez") | nindent 12 }}
            {{- else }}
            exec: { command: [kvraft, probe, --local, --live] }
            {{- end }}
            initialDelaySeconds: 60
            periodSeconds: 30
            timeoutSeconds: 10
            failureThreshold: 5
            terminationGracePeriodSeconds: 30
          {{- $resources := deepCopy (.Values.resources | default dict) }}
          {{- if .Values.storage.ephemeral }}
          {{- $resources = merge $resources (dict "requests" (dict "ephemeral-storage" .Values.storage.size)) }}
          {{- end }}
          {{- with $resources }}
          resources:
            {{- include "kvraft.resources" . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/kvraft, readOnly: true }
            {{- if include "kvraft.hasUsers" . }}
            - { name: passwords, mountPath: /etc/kvraft-passwords, readOnly: true }
            {{- end }}
            - { name: data, mountPath: /var/lib/kvraft }
            {{- if $isRedis }}
            - { name: tmp, mountPath: /tmp }
            {{- end }}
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
                    - path: {{ $isRedis | empty | ternary "template.json" "redis.conf" }}
                      fieldRef: { fieldPath: "metadata.annotations['kvraft/template']" }
              {{- if $isRedis }}
                    - path: users
                      fieldRef: { fieldPath: "metadata.annotations['kvraft/users']" }
              - configMap: { name: {{ $name }}-scripts }
              {{- else }}
              - secret:
                  name: {{ .Values.clusterSecretName | default $name | quote }}
                  items: [{ key: cluster-secret, path: cluster-secret }]
              - serviceAccountToken: { path: kubernetes/token }
              - configMap:
                  name: kube-root-ca.crt
                  items: [{ key: ca.crt, path: kubernetes/ca.crt }]
              {{- end }}
              {{- if .Values.tls.enabled }}
              - secret:
                  name: {{ .Values.tls.secretName | quote }}
                  items:
                    {{- range list "tls.crt" "tls.key" "ca.crt" }}
                    - { key: {{ . }}, path: tls/{{ . }} }
                    {{- end }}
              {{- end }}
              {{- if include "kvraft.hasUsers" . }}
              {{- if not $isRedis }}
              - configMap: { name: {{ $name }}-users }
              {{- end }}
        - name: passwords
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: { name: {{ include "kvraft.passwordsName" . | quote }} }
              {{- end }}
        {{- if $isRedis }}
        # For the temporary files of commands that run in this pod.
        - { name: tmp, emptyDir: {} }
        {{- end }}
        {{- if .Values.storage.ephemeral }}
        # With a sizeLimit, which the servers cannot see, all pods would be evicted at the same size.
        - { name: data, emptyDir: {} }
        {{- else if .Values.storage.existingClaim }}
        - { name: data, persistentVolumeClaim: { claimName: {{ quote .Values.storage.existingClaim }} } }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if not (or .Values.storage.ephemeral .Values.storage.existingClaim) }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "kvraft.claim" .Values.storage | nindent 8 }}
  {{- end }}
