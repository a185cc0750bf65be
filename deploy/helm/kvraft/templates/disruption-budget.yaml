{{- if .Values.podDisruptionBudget.enabled }}
{{- $fullname := include "kvraft.fullname" . }}
# Evictions must leave the cluster with a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: {{ int .Values.podDisruptionBudget.maxUnavailable }}
  {{- if semverCompare ">=1.27.0-0" .Capabilities.KubeVersion.Version }}
  # Otherwise, pods that are not ready block the drain of their node while the budget is exceeded.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector: {{ include "kvraft.selector" . }}
{{- end }}
