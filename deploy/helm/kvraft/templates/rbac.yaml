apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
---
# The servers read the number of replicas to add and remove members. Before they bootstrap a cluster, they
# check that no former pod has left a volume.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ .Release.Name | quote }}]
    verbs: [get]
  - apiGroups: ['']
    resources: [persistentvolumeclaims]
    resourceNames:
      {{- range until 9 }}
      - data-{{ $.Release.Name }}-{{ . }}
      {{- end }}
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "kvraft.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ .Release.Name | quote }} }
subjects:
  - { kind: ServiceAccount, name: {{ .Release.Name | quote }} }
