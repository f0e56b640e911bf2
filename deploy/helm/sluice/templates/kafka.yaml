{{- if .Values.kafka.enabled }}
{{- $name := include "sluice.name" . }}
{{- $outside := .Values.kafka.outside }}
# The bootstrap Service for Kafka clients. After its first request, a client connects to each broker directly.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-kafka
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: kafka
spec:
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - { name: kafka, port: 9092, targetPort: kafka }
{{- if $outside.address }}
{{- range $id := untilStep 1 (int (add1 .Values.brokers.count)) 1 }}
{{- $port := $outside.address | replace "$(BROKER_ID)" (toString $id) | splitList ":" | last }}
---
# The Service through which Kafka clients outside Kubernetes reach one broker.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-kafka-{{ $id }}
  labels:
    {{- include "sluice.labels" $ | nindent 4 }}
    app.kubernetes.io/component: kafka
  {{- with $outside.annotations }}
  annotations:
    {{- range $key, $value := . }}
    {{ $key }}: {{ toString $value | replace "$(BROKER_ID)" (toString $id) | quote }}
    {{- end }}
  {{- end }}
spec:
  type: {{ $outside.type }}
  # A broker that is shutting down still tells its clients the new leaders.
  publishNotReadyAddresses: true
  selector:
    {{- include "sluice.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-broker-{{ $id }}
  ports:
    - name: kafka
      port: {{ $port }}
      targetPort: kafka-outside
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ $port }}
      {{- end }}
{{- end }}
{{- end }}
{{- with .Values.kafka.allowFrom }}
---
# Limits the sources of Kafka connections. The internal port stays reachable, and is protected by the cluster secret.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-kafka
  labels:
    {{- include "sluice.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "sluice.selector" $ | nindent 6 }}
      app.kubernetes.io/component: broker
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: 7001 }]
    - ports: [{ port: 9092 }, { port: 19092 }]
      from:
        {{- toYaml . | nindent 8 }}
{{- end }}
{{- end }}
