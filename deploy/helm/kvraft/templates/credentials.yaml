{{- if include "kvraft.generatesPasswords" . }}
{{- $passwords := include "kvraft.generatedSecret" . | fromJson }}
{{- range include "kvraft.passwordUsers" . | trim | splitList " " }}
{{- if not (get $passwords .) }}{{ $_ := set $passwords . (randAlphaNum 32 | b64enc) }}{{ end }}
{{- end }}
# The password of each user, under the user's name. An upgrade keeps the existing ones.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvraft.passwordsName" . }}
  # The volumes survive an uninstallation, so their passwords must too.
  {{- include "kvraft.metadata" (dict "root" . "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
data:
  {{- toYaml $passwords | nindent 2 }}
{{- end }}
