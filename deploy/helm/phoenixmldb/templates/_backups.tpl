{{/* What backup and restore jobs have in common. Values that `--reuse-values` may lack are read with `dig`. */}}

{{/* The CronJobs, as a JSON list: one for the repository, or else one for each file. */}}
{{- define "phoenixmldb.backupSchedules" -}}
{{- $backup := .Values.backup }}
{{- $schedules := list }}
{{- if dig "repository" "location" "" $backup }}
{{- $repository := $backup.repository }}
{{- $args := list "backup" (printf "--repository=%s" (include "phoenixmldb.backupPath" $repository.location)) }}
{{- with $repository.keep }}
{{- $args = append $args (printf "--keep=%s" .) }}
{{- end }}
{{- with $repository.fullEvery }}
{{- $args = append $args (printf "--full-every=%s" .) }}
{{- end }}
{{- range $backup.encryptTo }}
{{- $args = append $args (printf "--encrypt-to=%s" .) }}
{{- end }}
{{- $cron := $repository.schedule | default "*/5 * * * *" }}
{{- $schedules = list (dict "name" "backup" "cron" $cron "location" $repository.location "args" $args) }}
{{- else }}
{{- range $backup.schedules }}
{{- $file := printf "%s.tar" .name }}
{{- $args := list "backup" (printf "--to=%s" (include "phoenixmldb.backupPath" $file)) "--overwrite" }}
{{- $schedules = append $schedules (dict "name" .name "cron" .cron "location" $file "args" $args) }}
{{- end }}
{{- end }}
{{- toJson $schedules }}
{{- end }}

{{/* Takes a location, and returns it as the pod sees it. */}}
{{- define "phoenixmldb.backupPath" -}}
{{ if not (hasPrefix "s3://" .) }}/backups/{{ end }}{{ . }}
{{- end }}

{{/* A job's pod template with access to a location. Takes a dict: root, component, location, args, apiKeySecret. */}}
{{- define "phoenixmldb.backupPod" -}}
{{- $backup := .root.Values.backup }}
{{- $args := .args }}
{{- $files := list }}
{{- $env := dict }}
{{- $pod := pick . "root" "component" "apiKeySecret" }}
{{- if hasPrefix "s3://" .location }}
{{- $s3 := $backup.s3 | default dict }}
{{- $_ := set $pod "envSecret" $s3.secret }}
{{- $env = dict "AWS_ENDPOINT_URL" $s3.endpoint "AWS_REGION" $s3.region }}
{{- with $s3.caSecret }}
{{- $files = append $files (dict "name" "s3-ca" "secret" . "key" "ca.crt") }}
{{- $_ := set $env "AWS_CA_BUNDLE" "/etc/phoenixmldb/s3-ca/ca.crt" }}
{{- end }}
{{- else }}
{{- $_ := set $pod "claim" $backup.claim }}
{{- end }}
{{- if and $backup.identitySecret (eq .component "restore") }}
{{- $files = append $files (dict "name" "identity" "secret" $backup.identitySecret "key" "identity") }}
{{- $args = append $args "--identity=/etc/phoenixmldb/identity/identity" }}
{{- end }}
{{- with $backup.passphraseSecret }}
{{- $files = append $files (dict "name" "passphrase" "secret" . "key" "passphrase") }}
{{- $args = concat $args (list "--with-secrets" "--passphrase-file=/etc/phoenixmldb/passphrase/passphrase") }}
{{- end }}
{{- range $key, $value := dict "args" $args "files" $files "env" $env "resources" $backup.resources "annotations" $backup.podAnnotations "serviceAccountName" $backup.serviceAccountName }}
{{- $_ := set $pod $key $value }}
{{- end }}
{{- include "phoenixmldb.jobPod" $pod }}
{{- end }}
