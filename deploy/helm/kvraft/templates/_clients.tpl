{{/* The chart's own clients: the backup, and the Job that loads the initial data. */}}

{{/* Takes a list of the chart's context and the client's name. Its pod must not match a selector of the servers' labels. */}}
{{- define "kvraft.clientLabels" -}}
app: {{ include "kvraft.fullname" (first .) }}-{{ last . }}
app.kubernetes.io/name: {{ (first .).Values.nameOverride | default "kvraft" }}-{{ last . }}
{{- end }}

{{/* The variables with which a command finds the servers and logs in. */}}
{{- define "kvraft.clientEnv" -}}
{{- $fullname := include "kvraft.fullname" . }}
{{- $isRedis := include "kvraft.isRedis" . | empty | not }}
{{- $key := include ($isRedis | ternary "kvraft.redis.passwordKey" "kvraft.backupUser") . -}}
- { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
{{- if $isRedis }}
{{- /* The Service has no endpoints while the servers wait for their initial data. */}}
{{- $servers := list }}
{{- range until (min 3 .Values.replicas | int) }}
{{- $servers = append $servers (printf "%s%s-%d.%s-servers.$(POD_NAMESPACE).svc:%s" ($.Values.tls.enabled | ternary "rediss://" "") $fullname . $fullname (include "kvraft.redis.port" $)) }}
{{- end }}
- { name: KVRAFT_SERVERS, value: {{ join "," $servers | quote }} }
{{- else }}
- { name: KVRAFT_SERVERS, value: '{{ $fullname }}.$(POD_NAMESPACE).svc:{{ int .Values.ports.client }}' }
{{- end }}
{{- if include "kvraft.clientsUseTls" . }}
- { name: KVRAFT_CA, value: /etc/kvraft/ca.crt }
{{- if .Values.tls.clientCertAuth }}
- { name: KVRAFT_CERT, value: /etc/kvraft/tls.crt }
- { name: KVRAFT_KEY, value: /etc/kvraft/tls.key }
{{- end }}
{{- end }}
{{- if include "kvraft.hasUsers" . }}
- { name: KVRAFT_USER, value: {{ $isRedis | ternary "default" $key | quote }} }
- name: KVRAFT_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ include "kvraft.passwordsName" . | quote }}, key: {{ quote $key }} } }
{{- else if not $isRedis }}
# Without users, the cluster secret is the credential that protected mode accepts.
- name: KVRAFT_CLUSTER_SECRET
  valueFrom: { secretKeyRef: { name: {{ .Values.clusterSecretName | default $fullname | quote }}, key: cluster-secret } }
{{- end }}
{{- end }}

{{/* The volume with the TLS files that those variables name. */}}
{{- define "kvraft.clientTlsVolume" -}}
{{- $tls := .Values.tls -}}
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
