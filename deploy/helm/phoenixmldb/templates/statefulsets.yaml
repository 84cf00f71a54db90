{{- $name := include "phoenixmldb.name" . }}
{{- $domain := include "phoenixmldb.domain" . }}
{{- $services := include "phoenixmldb.components" . | fromJson }}
{{- $hosts := include "phoenixmldb.clientHosts" . | fromJsonArray }}
{{- /* IP addresses are always accepted, and IPv6 addresses are not valid in this list. */}}
{{- $httpHosts := list }}
{{- range concat $hosts (dig "http" "hosts" list .Values.config) }}
{{- if not (contains ":" .) }}
{{- $httpHosts = append $httpHosts . }}
{{- end }}
{{- end }}
{{- range $set := include "phoenixmldb.sets" . | fromJsonArray }}
{{- $isController := eq $set.component "controller" }}
{{- $sizing := ternary $.Values.controllers $.Values $isController }}
{{- $drainDelay := ternary 0 (int $.Values.drainDelaySeconds) $isController }}
{{- $backups := ternary dict (include "phoenixmldb.nodeBackupAccess" $ | fromJson) $isController }}
{{- $service := get $services $set.component }}
{{- $siblings := include "phoenixmldb.selector" $ | fromYaml | merge (dict "app.kubernetes.io/component" $set.component) }}
{{- $selector := deepCopy $siblings }}
{{- $nodeSelector := deepCopy $.Values.nodeSelector }}
{{- if $set.zone }}
{{- $_ := set $selector "phoenixmldb.io/zone" $set.zone }}
{{- $_ := set $nodeSelector "topology.kubernetes.io/zone" $set.zone }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $set.name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "phoenixmldb.labels" $ | nindent 4 }}
    app.kubernetes.io/component: {{ $set.component }}
spec:
  replicas: {{ $set.replicas }}
  serviceName: {{ $service }}
  # No pod is ready before a quorum runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ $.Values.minReadySeconds }}
  updateStrategy:
    {{- if $set.zone }}
    # StatefulSets roll independently, which would stop a node in every zone at once.
    type: OnDelete
    {{- else }}
    type: RollingUpdate
    {{- end }}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (dict) $selector $.Values.podLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ toJson $.Values.config | sha256sum | quote }}
        {{- with merge (dict) $.Values.podAnnotations ($backups.annotations | default dict) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "phoenixmldb.podSettings" $ | nindent 6 }}
      {{- with $backups.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add $drainDelay $.Values.shutdownTimeoutSeconds 10 }}
      {{- with $nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $siblings) }}
          {{- if eq $.Values.hostAntiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            {{- list $term | toYaml | nindent 12 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- list (dict "weight" 100 "podAffinityTerm" $term) | toYaml | nindent 12 }}
          {{- end }}
      {{- if not $set.zone }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- toYaml $siblings | nindent 14 }}
      {{- end }}
      containers:
        - name: {{ $set.component }}
          {{- include "phoenixmldb.containerSettings" $ | nindent 10 }}
          command: [/bin/phoenixmldb-{{ $set.component }}]
          args:
            - --node-id=$(POD_NAME)
            - --cluster-id={{ $name }}
            - --advertise=$(POD_NAME).{{ $service }}.{{ $domain }}
            {{- if $isController }}
            - --peers=$(CONTROLLERS)
            {{- else if $.Values.controllers.separate }}
            - --controllers=$(CONTROLLERS)
            {{- else }}
            - --cluster
            - --peers={{ $service }}.{{ $domain }}:5433
            {{- end }}
            {{- with $set.zone }}
            - --zone={{ . }}
            {{- end }}
            - --shutdown-timeout={{ $.Values.shutdownTimeoutSeconds }}s
            - --join-token-file=/etc/phoenixmldb/join-tokens
            - --http-hosts={{ uniq $httpHosts | join "," }}
            {{- if $.Values.config }}
            - --config=/etc/phoenixmldb/config/config.json
            {{- end }}
            {{- if $.Values.auth.enabled }}
            - --require-auth
            - --secure-with=/etc/phoenixmldb/admin/password
            {{- range $hosts }}
            - {{ printf "--tls-name=%s" . | quote }}
            {{- end }}
            {{- end }}
            {{- range $.Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # The root of a volume belongs to root and may contain lost+found.
            - {name: PHOENIXMLDB_DATA, value: /data/node}
            # Not a flag, which the image of an earlier release would reject.
            - {name: PHOENIXMLDB_DRAIN_DELAY, value: {{ printf "%ds" $drainDelay | quote }}}
            {{- $bootstrap := dict "PHOENIXMLDB_SHARDS" "shards" "PHOENIXMLDB_REPLICAS" "replicationFactor" "PHOENIXMLDB_EXPECT_DATA_NODES" "dataNodes" }}
            {{- if $.Values.controllers.separate }}
            {{- $_ := set $bootstrap "CONTROLLERS" "controllers" }}
            {{- end }}
            {{- range $variable, $key := $bootstrap }}
            - name: {{ $variable }}
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-bootstrap, key: {{ $key }}}
            {{- end }}
            {{- if $.Values.auth.enabled }}
            # The login of phoenixmldb-cluster under kubectl exec.
            - {name: PHOENIXMLDB_TLS_CA, value: /data/node/tls/ca.crt}
            - {name: PHOENIXMLDB_USER, value: admin}
            - {name: PHOENIXMLDB_SECRET_FILE, value: /etc/phoenixmldb/admin/password}
            {{- else }}
            # A variable, because the previous version would reject an unknown flag.
            - {name: PHOENIXMLDB_TRUSTED_HOSTS, value: {{ join "," $.Values.auth.trustedHosts | quote }}}
            {{- end }}
            {{- if $.Values.holdGeneration }}
            # A variable, because the previous version would reject an unknown flag.
            - {name: PHOENIXMLDB_HOLD_GENERATION, value: "true"}
            {{- end }}
            {{- $variables := list }}
            {{- range $.Values.extraEnv }}
            {{- $variables = append $variables .name }}
            {{- end }}
            {{- $hasCores := or (dig "resources" "cores" "" $.Values.config) (has "PHOENIXMLDB_CORES" $variables) }}
            {{- if and (not $isController) (not $hasCores) (dig "requests" "cpu" "" ($sizing.resources | default dict)) }}
            # Without a CPU limit, the node would size itself for all cores of its host. Kubernetes rounds the request up.
            - name: PHOENIXMLDB_CORES
              valueFrom:
                resourceFieldRef: {resource: requests.cpu, divisor: "1"}
            {{- end }}
            {{- range $variable, $value := $backups.env }}
            {{- if and $value (not (has $variable $variables)) }}
            - {name: {{ $variable }}, value: {{ quote $value }}}
            {{- end }}
            {{- end }}
            {{- with $.Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $backups.envSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 5432}
            - {name: raft, containerPort: 5433}
          readinessProbe:
            httpGet: {path: "/ready?caught-up", port: client}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- with $.Values.livenessProbe }}
          livenessProbe:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          resources:
            {{- toYaml $sizing.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if $.Values.config }}
            - {name: config, mountPath: /etc/phoenixmldb/config, readOnly: true}
            {{- end }}
            {{- if $.Values.auth.enabled }}
            - {name: admin, mountPath: /etc/phoenixmldb/admin, readOnly: true}
            {{- end }}
            - {name: join-tokens, mountPath: /etc/phoenixmldb/join-tokens, readOnly: true}
            {{- if $backups.claim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
            {{- range $backups.files }}
            - {name: {{ .name }}, mountPath: /etc/phoenixmldb/{{ .name }}, readOnly: true}
            {{- end }}
            {{- with $.Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $.Values.config }}
        - name: config
          configMap: {name: {{ $name }}-config}
        {{- end }}
        {{- if $.Values.auth.enabled }}
        - name: admin
          secret:
            secretName: {{ include "phoenixmldb.adminSecret" $ | quote }}
            defaultMode: 288 # 0440
            items:
              - {key: password, path: password}
        {{- end }}
        - name: join-tokens
          secret:
            secretName: {{ $name }}-join-tokens
            defaultMode: 288 # 0440
            optional: true
        {{- with $backups.claim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- range $backups.files }}
        - name: {{ .name }}
          secret: {secretName: {{ quote .secret }}, items: [{key: {{ .key }}, path: {{ .key }}}]}
        {{- end }}
        {{- with $.Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # Claim templates are immutable, so a version label would fail every upgrade.
        labels:
          {{- toYaml $selector | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $sizing.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $sizing.persistence.size }}}
{{- end }}
