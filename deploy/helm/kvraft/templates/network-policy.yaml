{{- if .Values.networkPolicy.enabled }}
{{- $fullname := include "kvraft.fullname" . }}
# Only servers may connect to the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector: {{ include "kvraft.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range $name, $_ := include "kvraft.podPorts" . | fromJson }}
        - port: {{ $name }}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector: {{ include "kvraft.selector" $ }}
        - podSelector: { matchLabels: { app: {{ $fullname }}-backup } }
        {{- if include "kvraft.redis.hasInitialData" $ }}
        - podSelector: { matchLabels: { app: {{ $fullname }}-load } }
        {{- end }}
        {{- toYaml . | nindent 8 }}
      {{- end }}
    {{- if not (include "kvraft.isRedis" .) }}
    - ports:
        - port: log
      from:
        - podSelector: {{ include "kvraft.selector" . }}
    {{- end }}
{{- end }}
