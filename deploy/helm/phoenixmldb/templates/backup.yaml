{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- range $backup.schedules }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "phoenixmldb.name" $ }}-{{ .name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote .cron }}
  timeZone: {{ quote $backup.timeZone }}
  concurrencyPolicy: Forbid
  suspend: {{ $backup.suspend | default false }}
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int $backup.deadlineSeconds }}
      template:
        {{- $args := list "backup" (printf "--to=/backups/%s.tar" .name) "--overwrite" }}
        {{- include "phoenixmldb.jobPod" (dict "root" $ "component" "backup" "args" $args "resources" $backup.resources "claim" $backup.claim "apiKeySecret" $backup.apiKeySecret) | nindent 8 }}
{{- end }}
{{- end }}
