{{- $name := .Release.Name }}
{{- $hosts := list (print $name ".$(POD_NAMESPACE)") (print $name ".$(POD_NAMESPACE).svc") }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-servers
  replicas: {{ int .Values.replicas }}
  # Start all pods at once: no server becomes ready until the others are running.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  updateStrategy: { type: RollingUpdate }
  selector: {{ include "kvraft.selector" . }}
  template:
    metadata:
      labels:
        {{- merge (include "kvraft.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        # The configuration. Unlike a ConfigMap, an annotation changes only when its pod is replaced, so the
        # probes of running pods keep working during a rolling update.
        kvraft/template: |
          {{- include "kvraft.template" . | nindent 10 }}
    spec:
      serviceAccountName: {{ $name | quote }}
      # After a scale-down, a pod keeps running until it has left the cluster. Other pods stop within seconds.
      terminationGracePeriodSeconds: 120
      {{- include "kvraft.podSettings" . | nindent 6 }}
      {{- if eq .Values.spread.nodes "required" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {{ include "kvraft.selector" . }}
      {{- else if eq .Values.spread.nodes "preferred" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {{ include "kvraft.selector" . }}
      {{- end }}
      {{- if ne .Values.spread.zones "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector: {{ include "kvraft.selector" . }}
      {{- end }}
      containers:
        - name: kvraft
          {{- include "kvraft.containerSettings" . | nindent 10 }}
          args:
            - pod
            - $(POD_NAME).{{ $name }}-servers.$(POD_NAMESPACE).svc
            - --template=/etc/kvraft/template.json
            - --service-account=/etc/kvraft/kubernetes
            {{- if .Values.auth.enabled }}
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
              value: {{ concat $hosts (dig "httpHosts" list (.Values.config | default dict)) | join "," | quote }}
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
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/kvraft, readOnly: true }
            {{- if .Values.auth.enabled }}
            - { name: passwords, mountPath: /etc/kvraft-passwords, readOnly: true }
            {{- end }}
            - { name: data, mountPath: /var/lib/kvraft }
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
              {{- if .Values.auth.enabled }}
              - configMap: { name: {{ $name }}-users }
        - name: passwords
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret: { name: {{ .Values.auth.secretName | quote }} }
              {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "kvraft.claim" .Values.storage | nindent 8 }}
