{{- $name := include "phoenixmldb.name" . -}}
# Settings that matter only until a node has joined. They are not in the pod template, so that scaling restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" . | nindent 4 }}
data:
  shards: {{ int .Values.cluster.shards | quote }}
  replicationFactor: {{ int .Values.cluster.replicationFactor | quote }}
  dataNodes: {{ int .Values.replicas | quote }}
  {{- if .Values.controllers.separate }}
  {{- /* Listed by name, so that bootstrapping waits for all: one that started after the cluster was secured would need a token. */}}
  {{- $controllers := list }}
  {{- range until (int .Values.controllers.replicas) }}
  {{- $controllers = append $controllers (printf "%s-controller-%d.%s-controllers.%s:5433" $name . $name (include "phoenixmldb.domain" $)) }}
  {{- end }}
  controllers: {{ join "," $controllers }}
  {{- end }}
{{- with .Values.config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" $ | nindent 4 }}
data:
  config.json: |
    {{- toPrettyJson . | nindent 4 }}
{{- end }}
