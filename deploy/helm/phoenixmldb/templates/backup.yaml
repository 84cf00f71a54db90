{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- range include "phoenixmldb.backupSchedules" . | fromJsonArray }}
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
        {{- include "phoenixmldb.backupPod" (dict "root" $ "component" "backup" "location" .location "args" .args "apiKeySecret" $backup.apiKeySecret) | nindent 8 }}
{{- end }}
{{- end }}
