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
    {{- $args := list "restore" (printf "--from=%s" (include "phoenixmldb.backupPath" .)) }}
    {{- with $backup.restoreAt }}
    {{- $args = append $args (printf "--at=%s" .) }}
    {{- end }}
    {{- include "phoenixmldb.backupPod" (dict "root" $ "component" "restore" "location" . "args" $args) | nindent 4 }}
{{- end }}
