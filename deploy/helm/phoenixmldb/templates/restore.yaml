{{- with .Values.backup.restoreFrom }}
{{- $backup := $.Values.backup }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "phoenixmldb.name" $ }}-restore
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" $ | nindent 4 }}
spec:
  # An interrupted restore resumes.
  backoffLimit: 2
  activeDeadlineSeconds: {{ int $backup.deadlineSeconds }}
  template:
    {{- $args := list "restore" (printf "--from=/backups/%s" .) }}
    {{- include "phoenixmldb.jobPod" (dict "root" $ "component" "restore" "args" $args "resources" $backup.resources "claim" $backup.claim) | nindent 4 }}
{{- end }}
