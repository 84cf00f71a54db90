{{/* The parts that the pods of nodes and jobs have in common. */}}

{{- define "phoenixmldb.podSettings" -}}
automountServiceAccountToken: false
{{- /* A Service named phoenixmldb would otherwise set PHOENIXMLDB_PORT to a URL. */}}
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "phoenixmldb.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  {{- toYaml .Values.securityContext | nindent 2 }}
{{- end }}

{{/*
The pod template of a job that runs phoenixmldb-cluster once. Takes a dict:
  root, component, args, resources
  endpoints      default: the client Service
  apiKeySecret   default: log in as admin
  claim          mounted at /backups
  files          Secrets, each a dict of name, secret and key, mounted at /etc/phoenixmldb/NAME/KEY
  env            variables by name; empty ones are omitted
  envSecret      a Secret of variables
  annotations, serviceAccountName
*/}}
{{- define "phoenixmldb.jobPod" -}}
{{- $values := .root.Values -}}
{{- $service := printf "%s:%d" (include "phoenixmldb.serviceHost" .root) (int $values.service.port) -}}
metadata:
  labels:
    {{- include "phoenixmldb.selector" .root | nindent 4 }}
    app.kubernetes.io/component: {{ .component }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- with .serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  {{- include "phoenixmldb.podSettings" .root | nindent 2 }}
  {{- with $values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  containers:
    - name: {{ .component }}
      {{- include "phoenixmldb.containerSettings" .root | nindent 6 }}
      command: [/bin/phoenixmldb-cluster]
      args:
        {{- toYaml .args | nindent 8 }}
      env:
        - {name: PHOENIXMLDB_ENDPOINTS, value: {{ .endpoints | default $service | quote }}}
        {{- if $values.auth.enabled }}
        - {name: PHOENIXMLDB_TLS_CA, value: /etc/phoenixmldb/ca/ca.crt}
        - {name: PHOENIXMLDB_SECRET_FILE, value: /etc/phoenixmldb/login/secret}
        {{- if not .apiKeySecret }}
        - {name: PHOENIXMLDB_USER, value: admin}
        {{- end }}
        {{- end }}
        {{- range $name, $value := .env }}
        {{- if $value }}
        - {name: {{ $name }}, value: {{ quote $value }}}
        {{- end }}
        {{- end }}
      {{- with .envSecret }}
      envFrom:
        - secretRef: {name: {{ quote . }}}
      {{- end }}
      resources:
        {{- toYaml .resources | nindent 8 }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if .claim }}
        - {name: backups, mountPath: /backups}
        {{- end }}
        {{- if $values.auth.enabled }}
        - {name: ca, mountPath: /etc/phoenixmldb/ca, readOnly: true}
        - {name: login, mountPath: /etc/phoenixmldb/login, readOnly: true}
        {{- end }}
        {{- range .files }}
        - {name: {{ .name }}, mountPath: /etc/phoenixmldb/{{ .name }}, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- range .files }}
    - name: {{ .name }}
      secret:
        secretName: {{ quote .secret }}
        defaultMode: 288 # 0440
        items:
          - {key: {{ .key }}, path: {{ .key }}}
    {{- end }}
    {{- with .claim }}
    - name: backups
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
    {{- if $values.auth.enabled }}
    - name: ca
      secret: {secretName: {{ include "phoenixmldb.name" .root }}-ca}
    - name: login
      secret:
        secretName: {{ .apiKeySecret | default (include "phoenixmldb.adminSecret" .root) | quote }}
        defaultMode: 288 # 0440
        items:
          - {key: {{ if .apiKeySecret }}api-key{{ else }}password{{ end }}, path: secret}
    {{- end }}
{{- end }}
