{{- if .Values.networkPolicy.enabled }}
{{- $release := dict "matchLabels" (include "phoenixmldb.selector" . | fromYaml) }}
{{- $isNode := dict "key" "app.kubernetes.io/component" "operator" "In" "values" (list "server" "controller") }}
{{- $nodes := merge (dict "matchExpressions" (list $isNode)) $release }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "phoenixmldb.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" . | nindent 4 }}
spec:
  podSelector:
    {{- toYaml $nodes | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: 5433}
      from:
        {{- list (dict "podSelector" $nodes) | toYaml | nindent 8 }}
    - ports:
        - {protocol: TCP, port: 5432}
      {{- with .Values.networkPolicy.clientsFrom }}
      from:
        {{- prepend . (dict "podSelector" $release) | toYaml | nindent 8 }}
      {{- end }}
{{- end }}
