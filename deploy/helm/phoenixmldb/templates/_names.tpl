{{/* Names, labels, and the StatefulSets that the values describe. */}}

{{- define "phoenixmldb.name" -}}
{{- if .Values.fullnameOverride -}}
{{ .Values.fullnameOverride }}
{{- else if contains "phoenixmldb" .Release.Name -}}
{{ .Release.Name }}
{{- else -}}
{{ .Release.Name }}-phoenixmldb
{{- end -}}
{{- end }}

{{- define "phoenixmldb.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "phoenixmldb.serviceHost" -}}
{{ include "phoenixmldb.name" . }}.{{ include "phoenixmldb.domain" . }}
{{- end }}

{{- define "phoenixmldb.adminSecret" -}}
{{ .Values.auth.existingSecret | default (printf "%s-admin" (include "phoenixmldb.name" .)) }}
{{- end }}

{{/* Every name under which clients reach the nodes, as a JSON list. */}}
{{- define "phoenixmldb.clientHosts" -}}
{{- $name := include "phoenixmldb.name" . }}
{{- $short := printf "%s.%s" $name .Release.Namespace }}
{{- $hosts := list $name $short (printf "%s.svc" $short) (include "phoenixmldb.serviceHost" .) }}
{{- if .Values.ingress.enabled }}
{{- $hosts = append $hosts .Values.ingress.host }}
{{- end }}
{{- concat $hosts .Values.tls.extraNames | uniq | toJson }}
{{- end }}

{{/* These never change, so they are also safe in selectors and claim templates. */}}
{{- define "phoenixmldb.selector" -}}
app.kubernetes.io/name: phoenixmldb
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "phoenixmldb.labels" -}}
{{ include "phoenixmldb.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The kinds of node, each with its headless Service, as a JSON object. */}}
{{- define "phoenixmldb.components" -}}
{{- $name := include "phoenixmldb.name" . }}
{{- $components := dict "server" (printf "%s-peers" $name) }}
{{- if .Values.controllers.separate }}
{{- $_ := set $components "controller" (printf "%s-controllers" $name) }}
{{- end }}
{{- toJson $components }}
{{- end }}

{{/* The StatefulSets, as a JSON list. Data nodes are dealt out to the zones in turn. */}}
{{- define "phoenixmldb.sets" -}}
{{- $name := include "phoenixmldb.name" . }}
{{- $zones := .Values.zones | default (list "") }}
{{- $sets := list }}
{{- range $index, $zone := $zones }}
{{- $replicas := div (sub (add $.Values.replicas (len $zones)) (add1 $index)) (len $zones) }}
{{- $setName := list $name $zone | compact | join "-" }}
{{- $sets = append $sets (dict "name" $setName "component" "server" "zone" $zone "replicas" $replicas) }}
{{- end }}
{{- if .Values.controllers.separate }}
{{- $setName := printf "%s-controller" $name }}
{{- $sets = append $sets (dict "name" $setName "component" "controller" "zone" "" "replicas" .Values.controllers.replicas) }}
{{- end }}
{{- toJson $sets }}
{{- end }}

{{/* The names of all pods, which are also the names of the nodes, as a JSON list. */}}
{{- define "phoenixmldb.pods" -}}
{{- $pods := list }}
{{- range $set := include "phoenixmldb.sets" . | fromJsonArray }}
{{- range until (int $set.replicas) }}
{{- $pods = append $pods (printf "%s-%d" $set.name .) }}
{{- end }}
{{- end }}
{{- toJson $pods }}
{{- end }}
