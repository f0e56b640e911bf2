{{- define "sluice.name" -}}
{{- if contains "sluice" .Release.Name }}{{ .Release.Name | trunc 40 }}{{ else }}{{ printf "%s-sluice" .Release.Name | trunc 40 }}{{ end }}
{{- end }}

{{- define "sluice.selector" -}}
app.kubernetes.io/name: sluice
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "sluice.labels" -}}
{{ include "sluice.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "sluice.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The advertised host:port of every broker. With `numbered`, each address is prefixed with "<broker id>=". */}}
{{- define "sluice.brokers" -}}
{{- $name := include "sluice.name" .root }}
{{- $brokers := list }}
{{- range $id := untilStep 1 (int (add1 .root.Values.brokers.count)) 1 }}
{{- $address := printf "%s-broker-%d.%s-brokers:7001" $name $id $name }}
{{- $brokers = append $brokers (ternary (printf "%d=%s" $id $address) $address $.numbered) }}
{{- end }}
{{- join "," $brokers }}
{{- end }}

{{/* Environment variables that all processes share. */}}
{{- define "sluice.environment" -}}
- name: SLUICE_CLUSTER_ID
  value: {{ .Values.clusterId | quote }}
- name: SLUICE_CLUSTER_SECRET
  valueFrom: { secretKeyRef: { name: {{ .Values.secretName }}, key: cluster-secret } }
{{- if .Values.tls.secretName }}
- { name: SLUICE_TLS_CERT_FILE, value: /etc/sluice/tls/tls.crt }
- { name: SLUICE_TLS_KEY_FILE, value: /etc/sluice/tls/tls.key }
- { name: SLUICE_TLS_CA_FILE, value: /etc/sluice/tls/ca.crt }
{{- end }}
{{- end }}

{{/* The admin key, for every process that authenticates clients. */}}
{{- define "sluice.admin-key" -}}
- name: SLUICE_ADMIN_KEY
  valueFrom: { secretKeyRef: { name: {{ .Values.secretName }}, key: admin-key } }
{{- end }}

{{/* A broker's Kafka listeners. The values refer to POD_NAME and BROKER_ID, which must be defined before them. */}}
{{- define "sluice.kafka-listeners" -}}
{{- $outside := .Values.kafka.outside.address }}
{{- if and $outside (gt (int .Values.brokers.count) 1) (not (contains "$(BROKER_ID)" $outside)) }}
{{- fail "kafka.outside.address must contain $(BROKER_ID), because each broker needs its own address" }}
{{- end }}
- name: BROKER_KAFKA_LISTENERS
  value: inside://0.0.0.0:9092{{ if $outside }},outside://0.0.0.0:19092{{ end }}
- name: BROKER_KAFKA_ADVERTISED_LISTENERS
  value: inside://$(POD_NAME).{{ include "sluice.name" . }}-brokers.{{ .Release.Namespace }}.svc:9092{{ with $outside }},outside://{{ . }}{{ end }}
{{- end }}

{{- define "sluice.settings" -}}
{{- range $name, $value := . }}
{{- /* Helm parses every number as a float, and would print a large one with an exponent. JSON does not. */}}
- name: {{ $name }}
  value: {{ ternary (toJson $value) $value (kindIs "float64" $value) | quote }}
{{- end }}
{{- end }}

{{- define "sluice.mounts" -}}
{{- if .Values.tls.secretName }}
- { name: tls, mountPath: /etc/sluice/tls, readOnly: true }
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{- define "sluice.volumes" -}}
{{- if .Values.tls.secretName }}
- name: tls
  secret: { secretName: {{ .Values.tls.secretName }}, defaultMode: 0440 }
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The probes of a container, which may take `startSeconds` before it listens on `port`. */}}
{{- define "sluice.probes" -}}
{{- $scheme := ternary "HTTPS" "HTTP" (ne .root.Values.tls.secretName "") }}
startupProbe:
  httpGet: { path: /health/live, port: {{ .port }}, scheme: {{ $scheme }} }
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: {{ div (add1 .startSeconds) 2 }}
{{- /* A load balancer must stay reachable for consumers and operators while a full disk stops publishing. */}}
readinessProbe:
  httpGet: { path: "/health/ready{{ if eq .port "http" }}?publish=false{{ end }}", port: {{ .port }}, scheme: {{ $scheme }} }
  periodSeconds: 3
  timeoutSeconds: 3
livenessProbe:
  httpGet: { path: /health/live, port: {{ .port }}, scheme: {{ $scheme }} }
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{- define "sluice.container-security" -}}
allowPrivilegeEscalation: false
capabilities: { drop: [ALL] }
{{- end }}
