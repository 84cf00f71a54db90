{{/* Commands that NOTES.txt and error messages print. */}}

{{- define "phoenixmldb.kubectl" -}}
kubectl -n {{ .Release.Namespace }}
{{- end }}

{{- define "phoenixmldb.cli" -}}
{{ include "phoenixmldb.kubectl" . }} exec {{ include "phoenixmldb.pods" . | fromJsonArray | first }} -- phoenixmldb-cluster
{{- end }}

{{- define "phoenixmldb.publishCa" -}}
{{ include "phoenixmldb.cli" . }} secure --json | jq -r .authorities > ca.crt
{{ include "phoenixmldb.kubectl" . }} create secret generic {{ include "phoenixmldb.name" . }}-ca --from-file=ca.crt
{{- end }}

{{/* Takes a dict: root, pods. */}}
{{- define "phoenixmldb.createTokens" -}}
{{- $secret := printf "%s-join-tokens" (include "phoenixmldb.name" .root) -}}
{{- $kubectl := include "phoenixmldb.kubectl" .root -}}
mkdir -m 700 tokens
{{- range .pods }}
{{ include "phoenixmldb.cli" $.root }} token --for {{ . }} > tokens/{{ . }}
{{- end }}
{{ $kubectl }} delete secret {{ $secret }} --ignore-not-found
{{ $kubectl }} create secret generic {{ $secret }} --from-file=tokens
rm -r tokens
{{- end }}
