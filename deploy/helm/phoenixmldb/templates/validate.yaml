{{- /* Rules that values.schema.json cannot express. Renders nothing. */}}
{{- $name := include "phoenixmldb.name" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" $name) }}
{{- fail (printf "the name %s must start with a letter and have at most 40 letters, digits and hyphens; choose another release name, or set fullnameOverride" $name) }}
{{- end }}

{{- /* Kubernetes appends 11 characters to the names of StatefulSets and CronJobs, and uses the result as a label. */}}
{{- $names := list }}
{{- range include "phoenixmldb.sets" . | fromJsonArray }}
{{- $names = append $names .name }}
{{- end }}
{{- $locations := compact (list .Values.backup.restoreFrom) }}
{{- if .Values.backup.enabled }}
{{- range include "phoenixmldb.backupSchedules" . | fromJsonArray }}
{{- $locations = append $locations .location }}
{{- $names = append $names (printf "%s-%s" $name .name) }}
{{- end }}
{{- end }}
{{- range $names }}
{{- if gt (len .) 52 }}
{{- fail (printf "the name %s is longer than the 52 characters that Kubernetes allows; set a shorter fullnameOverride" .) }}
{{- end }}
{{- if gt (sub (len $names) (len (without $names .))) 1 }}
{{- fail (printf "the name %s is used twice; give every zone and backup schedule its own name" .) }}
{{- end }}
{{- end }}

{{- if gt (int .Values.cluster.replicationFactor) (int .Values.replicas) }}
{{- fail "cluster.replicationFactor exceeds replicas, so every shard would be under-replicated; raise replicas or lower the factor" }}
{{- end }}
{{- if gt (len .Values.zones) (int .Values.replicas) }}
{{- fail "there are more zones than replicas, so a zone would be empty; raise replicas or list fewer zones" }}
{{- end }}
{{- range keys .Values.podLabels }}
{{- if has . (list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" "phoenixmldb.io/zone") }}
{{- fail (printf "podLabels sets %s, by which the chart selects its pods; use another label" .) }}
{{- end }}
{{- end }}
{{- range $key, $port := dict "port" 5432 "raftPort" 5433 }}
{{- if ne (int (dig "server" $key $port $.Values.config)) $port }}
{{- fail (printf "config.server.%s must be %d, which the probes, Services and peers use; remove it, and set service.port to give clients another port" $key $port) }}
{{- end }}
{{- end }}
{{- if hasKey (dig "server" dict .Values.config) "drainDelay" }}
{{- fail "config.server.drainDelay would have no effect; set drainDelaySeconds, which also extends the pod's grace period" }}
{{- end }}
{{- /* The cluster would otherwise adopt the address of one pod, and reject that pod's successor and every Job. */}}
{{- if not (or .Values.auth.enabled .Values.auth.trustedHosts) }}
{{- fail "with auth.enabled=false, only trusted hosts are served, and pods change their addresses; set auth.trustedHosts to the pod network, as in --set 'auth.trustedHosts={10.244.0.0/16}', or enable auth" }}
{{- end }}
{{- range .Values.auth.trustedHosts }}
{{- if regexMatch "/0+$" . }}
{{- fail (printf "auth.trustedHosts has %s, which would give every address full access; list the pod network instead, or enable auth" .) }}
{{- end }}
{{- end }}
{{- if and .Values.ingress.enabled (not .Values.ingress.host) }}
{{- fail "ingress.enabled requires ingress.host; set it to the name that clients will use" }}
{{- end }}
{{- range $locations }}
{{- if not (or (hasPrefix "s3://" .) $.Values.backup.claim) }}
{{- fail "backups need a volume or a bucket; create a PersistentVolumeClaim and set backup.claim to its name, or use a location of the form s3://BUCKET/PATH/" }}
{{- end }}
{{- if and (hasPrefix "s3://" .) (not (or (dig "s3" "secret" "" $.Values.backup) $.Values.backup.serviceAccountName)) }}
{{- fail "a bucket needs credentials; set backup.s3.secret to a Secret with the AWS variables, or set backup.serviceAccountName" }}
{{- end }}
{{- end }}
{{- /* Unlike the schema's errors, this one does not repeat the value, which may be a secret key. */}}
{{- range .Values.backup.encryptTo }}
{{- if not (regexMatch "^age1[a-z0-9]+$" .) }}
{{- fail "backup.encryptTo takes public keys, which begin with age1; a secret key belongs in the Secret that backup.identitySecret names" }}
{{- end }}
{{- end }}
{{- if and .Values.backup.enabled .Values.backup.encryptTo (not (dig "repository" "location" "" .Values.backup)) }}
{{- fail "backup.encryptTo applies only to a repository; set backup.repository.location" }}
{{- end }}
{{- if and .Values.auth.enabled .Values.backup.enabled (not .Values.backup.apiKeySecret) }}
{{- fail "backups of a secured cluster need a login; store the API key of a user with the grants monitor and get:*@* in a Secret, and set backup.apiKeySecret" }}
{{- end }}
{{- if and .Values.auth.enabled .Values.monitoring.serviceMonitor.enabled (not .Values.monitoring.serviceMonitor.apiKeySecret) }}
{{- fail "the metrics of a secured cluster need a login; store the API key of a user with the monitor role in a Secret, and set monitoring.serviceMonitor.apiKeySecret" }}
{{- end }}

{{- with (lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-bootstrap" $name)).data }}
{{- if ne (int .shards) (int $.Values.cluster.shards) }}
{{- fail (printf "the initial number of shards is fixed; set cluster.shards=%s, and add shards with phoenixmldb-cluster split-shard" .shards) }}
{{- end }}
{{- if ne (hasKey . "controllers") $.Values.controllers.separate }}
{{- fail "controllers.separate cannot be changed, because the control group would lose its voters; revert it, or restore a backup into a new release" }}
{{- end }}
{{- end }}
