apiVersion: v1
kind: Service
metadata:
  name: {{ include "phoenixmldb.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "phoenixmldb.selector" . | nindent 4 }}
    app.kubernetes.io/component: server
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client}
{{- range $component, $service := include "phoenixmldb.components" . | fromJson }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
spec:
  clusterIP: None
  # Nodes have to find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "phoenixmldb.selector" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $component }}
  ports:
    - {name: client, port: 5432, targetPort: client}
    - {name: raft, port: 5433, targetPort: raft}
{{- end }}
