{{- $name := include "sluice.name" . }}
{{- $managers := printf "%s-managers" $name }}
# The Service that clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: front
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: front
  ports:
    - { name: http, port: {{ .Values.service.port }}, targetPort: http }
---
# The managers of all pods. A load balancer falls back to them when the managers in its own pod do not respond.
apiVersion: v1
kind: Service
metadata:
  name: {{ $managers }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: managers
spec:
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: front
  ports:
    - { name: write, port: 7101, targetPort: write }
    - { name: read, port: 7201, targetPort: read }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-front
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: front
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-front
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: front
spec:
  replicas: {{ .Values.front.replicas }}
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: front
  template:
    metadata:
      labels:
        {{- include "sluice.labels" . | nindent 8 }}
        app.kubernetes.io/component: front
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      # Service links would define variables with the names of settings, such as SLUICE_PORT.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "sluice.selector" . | nindent 14 }}
              app.kubernetes.io/component: front
      containers:
        {{- $programs := list
          (dict "program" "load-balancer" "prefix" "LOAD_BALANCER" "port" "http" "number" 8080 "preStopSeconds" 5)
          (dict "program" "write-manager" "prefix" "WRITE_MANAGER" "port" "write" "number" 7101 "preStopSeconds" 10)
          (dict "program" "read-manager" "prefix" "READ_MANAGER" "port" "read" "number" 7201 "preStopSeconds" 10) }}
        {{- range $programs }}
        - name: {{ .program }}
          image: {{ include "sluice.image" $ }}
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command:
            - node
            {{- if ne (get (include "sluice.settings" (dict "root" $ "port" .port) | fromJson) "SLUICE_TUNE_V8") "false" }}
            - --initial-old-space-size=96
            {{- end }}
            - apps/{{ .program }}/dist/main.js
          env:
            {{- $defaults := include "sluice.front-defaults" (dict "root" $ "program" .program "prefix" .prefix) }}
            {{- include "sluice.env" (dict "root" $ "port" .port "defaults" $defaults) | trim | nindent 12 }}
          ports:
            - { name: {{ .port }}, containerPort: {{ .number }} }
          {{- include "sluice.probes" (dict "root" $ "port" .port "startSeconds" 120) | trim | nindent 10 }}
          # Keeps serving until the Services have dropped this pod. The managers stop after the load balancer that uses them.
          lifecycle:
            preStop:
              exec: { command: [sleep, {{ .preStopSeconds | quote }}] }
          securityContext:
            {{- include "sluice.container-security" $ | trim | nindent 12 }}
          resources:
            {{- toYaml $.Values.front.resources | nindent 12 }}
          {{- with include "sluice.mounts" $ }}
          volumeMounts:
            {{- trim . | nindent 12 }}
          {{- end }}
        {{- end }}
      {{- with include "sluice.volumes" . }}
      volumes:
        {{- trim . | nindent 8 }}
      {{- end }}
