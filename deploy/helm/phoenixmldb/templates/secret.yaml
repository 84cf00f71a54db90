{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $name := include "phoenixmldb.adminSecret" . }}
{{- $existing := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and their cluster still requires this password.
    helm.sh/resource-policy: keep
type: Opaque
data:
  password: {{ $existing.password | default (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
