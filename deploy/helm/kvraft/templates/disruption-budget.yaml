{{- if .Values.podDisruptionBudget.enabled }}
# Evictions must leave the cluster with a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ int .Values.podDisruptionBudget.maxUnavailable }}
  selector: {{ include "kvraft.selector" . }}
{{- end }}
