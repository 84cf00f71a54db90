{{- $name := include "phoenixmldb.name" . }}
{{- $labels := include "phoenixmldb.labels" . | fromYaml | merge (deepCopy .Values.monitoring.labels) }}
{{- if .Values.monitoring.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  # The headless Services, which list each node once.
  selector:
    matchLabels:
      {{- include "phoenixmldb.selector" . | nindent 6 }}
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: Exists}
  endpoints:
    {{- range $job, $path := dict "phoenixmldb" "/metrics" "phoenixmldb-cluster" "/cluster/metrics" }}
    - port: client
      path: {{ $path }}
      interval: {{ $.Values.monitoring.serviceMonitor.interval }}
      {{- if $.Values.auth.enabled }}
      scheme: https
      tlsConfig:
        serverName: {{ include "phoenixmldb.serviceHost" $ }}
        ca:
          secret: {name: {{ $name }}-ca, key: ca.crt}
      authorization:
        credentials: {name: {{ quote $.Values.monitoring.serviceMonitor.apiKeySecret }}, key: api-key}
      {{- end }}
      # The alert rules and the Grafana dashboard depend on these labels.
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $job }}}
        - {action: replace, targetLabel: cluster, replacement: {{ $.Release.Namespace }}/{{ $name }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
