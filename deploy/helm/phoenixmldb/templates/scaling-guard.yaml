{{- /*
Compares the running StatefulSets with the new values. The Job exists only if pods would go, so that an upgrade can
still repair a cluster that does not respond.
*/}}
{{- if and .Release.IsUpgrade .Values.scalingGuard.enabled }}
{{- $name := include "phoenixmldb.name" . }}
{{- $namespace := .Release.Namespace }}
{{- $wanted := include "phoenixmldb.pods" . | fromJsonArray }}
{{- $running := list }}
{{- $leaving := list }}
{{- $endpoints := list }}
{{- range $set := (lookup "apps/v1" "StatefulSet" $namespace "").items }}
{{- $labels := $set.metadata.labels | default dict }}
{{- if and (eq (get $labels "app.kubernetes.io/name") "phoenixmldb") (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) }}
{{- range until (int $set.spec.replicas) }}
{{- $pod := printf "%s-%d" $set.metadata.name . }}
{{- $running = append $running $pod }}
{{- if has $pod $wanted }}
{{- $endpoints = append $endpoints (printf "%s.%s.%s:5432" $pod $set.spec.serviceName (include "phoenixmldb.domain" $)) }}
{{- else }}
{{- $leaving = append $leaving $pod }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- if and $running (not $endpoints) }}
{{- fail "this upgrade would replace every pod; revert the change to zones or fullnameOverride, or restore a backup into a new release" }}
{{- end }}

{{- if and $running .Values.auth.enabled }}
{{- $tokens := (lookup "v1" "Secret" $namespace (printf "%s-join-tokens" $name)).data | default dict }}
{{- $new := list }}
{{- $lacking := list }}
{{- range $wanted }}
{{- /* A pod that returns to its retained volume has its certificate there. */}}
{{- if not (or (has . $running) (lookup "v1" "PersistentVolumeClaim" $namespace (printf "data-%s" .))) }}
{{- $new = append $new . }}
{{- if not (get $tokens .) }}
{{- $lacking = append $lacking . }}
{{- end }}
{{- end }}
{{- end }}
{{- if $lacking }}
{{- fail (printf "there is no join token for %s. Run these commands, and upgrade again within an hour:\n\n%s\n" (join ", " $lacking) (include "phoenixmldb.createTokens" (dict "root" . "pods" $new))) }}
{{- end }}
{{- end }}

{{- if $leaving }}
{{- if and .Values.auth.enabled (not (lookup "v1" "Secret" $namespace (printf "%s-ca" $name))) }}
{{- fail (printf "scaling down needs the cluster's CA certificate, to confirm that %s left the cluster. Run these commands, and upgrade again:\n\n%s\n" (join ", " $leaving) (include "phoenixmldb.publishCa" .)) }}
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scaling-guard
  namespace: {{ quote $namespace }}
  labels:
    {{- include "phoenixmldb.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    # A failed Job stays, because its log names the members to remove.
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400
  template:
    {{- $args := list "members" (printf "--absent=%s" (join "," $leaving)) }}
    {{- $resources := dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "256Mi") }}
    {{- include "phoenixmldb.jobPod" (dict "root" . "component" "scaling-guard" "args" $args "resources" $resources "endpoints" (join "," $endpoints)) | nindent 4 }}
{{- end }}
{{- end }}
