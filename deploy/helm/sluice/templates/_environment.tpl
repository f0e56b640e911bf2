{{/*
The `env` of the container that listens on `port`: the chart's `defaults`, and the user's settings. A setting replaces the default
of the same name in place, because later values may refer to it. A setting NAME_FILE removes the default NAME.
*/}}
{{- define "sluice.env" -}}
{{- $settings := include "sluice.settings" . | fromJson }}
{{- range fromYamlArray .defaults }}
{{- if get $settings .name }}
- {{ dict "name" .name "value" (get $settings .name) | toJson }}
{{- else if not (get $settings (print .name "_FILE")) }}
- {{ toJson . }}
{{- end }}
{{- $_ := unset $settings .name }}
{{- end }}
{{- range $name, $value := $settings }}
- {{ dict "name" $name "value" $value | toJson }}
{{- end }}
{{- end }}

{{/* The user's settings for the container that listens on `port`, as a JSON object of strings. */}}
{{- define "sluice.settings" -}}
{{- $values := .root.Values }}
{{- $layers := list $values.settings $values.front.settings }}
{{- if eq .port "broker" }}
{{- /* Brokers inherit the secrets of the front pods, and the settings that also apply to Kafka clients. */}}
{{- $inherited := pick $values.front.settings "NODE_EXTRA_CA_CERTS" "SLUICE_TLS_EXPIRY_WARNING_MS" "SLUICE_MESSAGE_BYTES_MAX" "SLUICE_TOPIC_PARTITIONS_MAX" }}
{{- range $name, $value := $values.front.settings }}
{{- if regexMatch "^(SLUICE_(JWT_|ADMIN_KEY|CLUSTER_SECRET)|LOAD_BALANCER_TLS_)" $name }}{{ $_ := set $inherited $name $value }}{{ end }}
{{- end }}
{{- $layers = list $values.settings $inherited $values.brokers.settings }}
{{- end }}
{{- $settings := dict }}
{{- range $layers }}
{{- range $name, $value := . }}
{{- if regexMatch "^(BROKER|WRITE_MANAGER|READ_MANAGER|LOAD_BALANCER)_PORT$" $name }}
{{- fail (printf "%s cannot be set, because the Services and probes use the default port; service.port sets the port for clients" $name) }}
{{- end }}
{{- /* Helm parses every number as a float, and would print a large one with an exponent. JSON does not. */}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $settings $name (ternary $value (toJson $value) (kindIs "string" $value)) }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* `https` if `port` has a certificate, with which it rejects plaintext from other addresses, such as the kubelet's. */}}
{{- define "sluice.scheme" -}}
{{- $settings := include "sluice.settings" . | fromJson }}
{{- $public := and (eq .port "http") $settings.LOAD_BALANCER_TLS_CERT_FILE }}
{{- if or .root.Values.tls.secretName $settings.SLUICE_TLS_CERT_FILE $public }}https{{ else }}http{{ end }}
{{- end }}

{{- define "sluice.broker-defaults" -}}
{{- $name := include "sluice.name" . }}
{{ include "sluice.shared-defaults" . }}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: BROKER_ID
  valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
- name: BROKER_REPLACED_IDS
  valueFrom: { configMapKeyRef: { name: {{ $name }}-brokers, key: replaced } }
- { name: BROKER_HOST, value: 0.0.0.0 }
- { name: BROKER_ADVERTISED_HOST, value: $(POD_NAME).{{ $name }}-brokers }
- { name: BROKER_DATA_DIR, value: /var/lib/sluice }
- name: SLUICE_BOOTSTRAP_BROKERS
  value: {{ include "sluice.brokers" (dict "root" . "numbered" true) | quote }}
{{- if not .Values.postgres.url }}
- { name: BROKER_DATABASE_URL, value: 'postgres://sluice@127.0.0.1:5432/sluice' }
- { name: BROKER_DATABASE_DIR, value: /var/lib/postgresql }
{{- else }}
- name: POSTGRES_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ .Values.secretName }}, key: postgres-password, optional: true } }
- { name: BROKER_DATABASE_URL, value: {{ .Values.postgres.url | quote }} }
{{- end }}
{{ include "sluice.admin-key" . }}
{{- if .Values.kafka.enabled }}
{{ include "sluice.kafka-listeners" . }}
{{- end }}
{{- end }}

{{- define "sluice.front-defaults" -}}
{{- $managers := printf "%s-managers" (include "sluice.name" .root) }}
{{ include "sluice.shared-defaults" .root }}
- { name: {{ .prefix }}_HOST, value: 0.0.0.0 }
# The image's allocator settings suit brokers. These services reuse large buffers, which saves page faults.
- { name: MALLOC_MMAP_THRESHOLD_, value: '8388608' }
- { name: MALLOC_TRIM_THRESHOLD_, value: '50331648' }
{{- if eq .program "load-balancer" }}
- { name: LOAD_BALANCER_WRITE_MANAGERS, value: 'http://127.0.0.1:7101,http://{{ $managers }}:7101' }
- { name: LOAD_BALANCER_READ_MANAGERS, value: 'http://127.0.0.1:7201,http://{{ $managers }}:7201' }
{{- else }}
- name: {{ .prefix }}_ID
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
- name: SLUICE_BROKERS
  value: {{ include "sluice.brokers" (dict "root" .root "numbered" false) | quote }}
{{ include "sluice.admin-key" .root }}
{{- end }}
{{- end }}

{{/* Environment variables that all processes share. */}}
{{- define "sluice.shared-defaults" -}}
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
