{{/* What backup and restore jobs have in common. Values that `--reuse-values` may lack are read with `dig`. */}}

{{/* The CronJobs, as a JSON list: one for the repository, or else one for each file. */}}
{{- define "phoenixmldb.backupSchedules" -}}
{{- $backup := .Values.backup }}
{{- $schedules := list }}
{{- $workers := ternary (list "--via-nodes") list (dig "viaNodes" false $backup) }}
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
{{- $schedules = list (dict "name" "backup" "cron" $cron "location" $repository.location "args" (concat $args $workers)) }}
{{- else }}
{{- range $backup.schedules }}
{{- $file := printf "%s.tar" .name }}
{{- $args := list "backup" (printf "--to=%s" (include "phoenixmldb.backupPath" $file)) "--overwrite" }}
{{- $schedules = append $schedules (dict "name" .name "cron" .cron "location" $file "args" (concat $args $workers)) }}
{{- end }}
{{- end }}
{{- toJson $schedules }}
{{- end }}

{{/* Takes a location, and returns it as the pod sees it. */}}
{{- define "phoenixmldb.backupPath" -}}
{{ if not (hasPrefix "s3://" .) }}/backups/{{ end }}{{ . }}
{{- end }}

{{/* What a pod needs to reach a location, as JSON: claim, envSecret, env and files, as for jobPod. Takes a dict: root, location. */}}
{{- define "phoenixmldb.backupAccess" -}}
{{- $backup := .root.Values.backup }}
{{- $access := dict "env" dict "files" list }}
{{- if hasPrefix "s3://" .location }}
{{- $s3 := $backup.s3 | default dict }}
{{- $_ := set $access "envSecret" $s3.secret }}
{{- $_ := set $access "env" (dict "AWS_ENDPOINT_URL" $s3.endpoint "AWS_REGION" $s3.region) }}
{{- with $s3.caSecret }}
{{- $_ := set $access "files" (list (dict "name" "s3-ca" "secret" . "key" "ca.crt")) }}
{{- $_ := set $access.env "AWS_CA_BUNDLE" "/etc/phoenixmldb/s3-ca/ca.crt" }}
{{- end }}
{{- else }}
{{- $_ := set $access "claim" $backup.claim }}
{{- end }}
{{- toJson $access }}
{{- end }}

{{/* The same for data nodes, with serviceAccountName and annotations. It is empty unless they write the backups. */}}
{{- define "phoenixmldb.nodeBackupAccess" -}}
{{- $backup := .Values.backup }}
{{- $access := dict }}
{{- if and $backup.enabled (dig "viaNodes" false $backup) }}
{{- $location := dig "repository" "location" "" $backup }}
{{- $access = include "phoenixmldb.backupAccess" (dict "root" . "location" $location) | fromJson }}
{{- /* The variable overrides the configuration file, so it has to repeat its destinations. */}}
{{- $destinations := append (dig "backup" "destinations" list .Values.config) (ternary $location "/backups" (hasPrefix "s3://" $location)) }}
{{- $_ := set $access.env "PHOENIXMLDB_BACKUP_DESTINATIONS" (uniq $destinations | join ",") }}
{{- if hasPrefix "s3://" $location }}
{{- $_ := set $access "serviceAccountName" $backup.serviceAccountName }}
{{- $_ := set $access "annotations" $backup.podAnnotations }}
{{- end }}
{{- end }}
{{- toJson $access }}
{{- end }}

{{/* A job's pod template with access to a location. Takes a dict: root, component, location, args, apiKeySecret. */}}
{{- define "phoenixmldb.backupPod" -}}
{{- $backup := .root.Values.backup }}
{{- $args := .args }}
{{- $pod := include "phoenixmldb.backupAccess" . | fromJson }}
{{- $files := $pod.files }}
{{- if and $backup.identitySecret (eq .component "restore") }}
{{- $files = append $files (dict "name" "identity" "secret" $backup.identitySecret "key" "identity") }}
{{- $args = append $args "--identity=/etc/phoenixmldb/identity/identity" }}
{{- end }}
{{- with $backup.passphraseSecret }}
{{- $files = append $files (dict "name" "passphrase" "secret" . "key" "passphrase") }}
{{- $args = concat $args (list "--with-secrets" "--passphrase-file=/etc/phoenixmldb/passphrase/passphrase") }}
{{- end }}
{{- range $key, $value := dict "root" .root "component" .component "apiKeySecret" .apiKeySecret "args" $args "files" $files "resources" $backup.resources "annotations" $backup.podAnnotations "serviceAccountName" $backup.serviceAccountName }}
{{- $_ := set $pod $key $value }}
{{- end }}
{{- include "phoenixmldb.jobPod" $pod }}
{{- end }}
