{{- $fullname := include "kvraft.fullname" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" . "annotations" (.Values.serviceAccount).annotations) | nindent 2 }}
{{- if not (include "kvraft.isRedis" .) }}
---
# The servers read the number of replicas to add and remove members. Before they bootstrap a cluster, they
# check that no former pod has left a volume.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $fullname | quote }}]
    verbs: [get]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range until 9 }}
      - data-{{ $fullname }}-{{ . }}
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $fullname | quote }}
  {{- include "kvraft.metadata" (dict "root" .) | nindent 2 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $fullname | quote }} }
subjects:
  - { kind: ServiceAccount, name: {{ $fullname | quote }} }
{{- end }}
