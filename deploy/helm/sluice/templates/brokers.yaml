{{- $name := include "sluice.name" . }}
{{- $ownPostgres := eq .Values.postgres.url "" }}
{{- $backup := (.Values.restore).claimName }}
{{- $env := include "sluice.env" (dict "root" . "port" "broker" "defaults" (include "sluice.broker-defaults" .)) | trim }}
{{- if and $backup .Values.brokers.replaced }}
{{- fail "restore.claimName and brokers.replaced are both set: clear brokers.replaced for a restore, and restore.claimName after it" }}
{{- end }}
# Not in the pod template, where a change would restart the healthy brokers while one is already down.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-brokers
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
data:
  replaced: {{ join "," .Values.brokers.replaced | quote }}
---
# A DNS name for each broker. It includes brokers that are not ready, because the brokers of a new cluster wait for each other.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-brokers
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "sluice.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - { name: broker, port: 7001, targetPort: broker }
---
# Allows only one broker to be down at a time, so that the others keep a quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-brokers
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: broker
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-broker
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: broker
spec:
  serviceName: {{ $name }}-brokers
  replicas: {{ .Values.brokers.count }}
  # A pod's ordinal is its broker id, and broker ids start at 1.
  ordinals: { start: 1 }
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "sluice.selector" . | nindent 6 }}
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        {{- include "sluice.labels" . | nindent 8 }}
        app.kubernetes.io/component: broker
    spec:
      # Time for the broker to transfer its leaderships, and then for PostgreSQL to write its shutdown checkpoint.
      terminationGracePeriodSeconds: 330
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
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- if eq .Values.brokers.spread "DoNotSchedule" }}
      # Two brokers on one node would fail together. A spread constraint would allow that where nodes are few.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "sluice.selector" . | nindent 18 }}
                  app.kubernetes.io/component: broker
      {{- else }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "sluice.selector" . | nindent 14 }}
              app.kubernetes.io/component: broker
      {{- end }}
      {{- if or $ownPostgres $backup }}
      initContainers:
      {{- end }}
      {{- if $ownPostgres }}
        # The PostgreSQL sidecar starts before the broker and stops after it. It is reachable only from this pod.
        - name: postgres
          image: {{ .Values.postgres.image }}
          restartPolicy: Always
          args: [postgres, -c, listen_addresses=127.0.0.1, -c, max_locks_per_transaction=256, -c, backend_flush_after=1MB]
          env:
            - { name: POSTGRES_USER, value: sluice }
            - { name: POSTGRES_DB, value: sluice }
            - { name: POSTGRES_HOST_AUTH_METHOD, value: trust }
            - { name: POSTGRES_INITDB_ARGS, value: --encoding=UTF8 --locale=C }
          startupProbe:
            exec: { command: [pg_isready, --host=127.0.0.1, --username=sluice, --dbname=sluice] }
            periodSeconds: 2
            # After a crash, PostgreSQL must replay its write-ahead log before it accepts connections.
            failureThreshold: 900
          securityContext:
            # The image's `postgres` user.
            runAsUser: 999
            runAsGroup: 999
            {{- include "sluice.container-security" . | trim | nindent 12 }}
          resources:
            {{- toYaml .Values.postgres.resources | nindent 12 }}
          volumeMounts:
            - { name: postgres, mountPath: /var/lib/postgresql }
      {{- end }}
      {{- if $backup }}
        # Runs at every start of the pod, so it skips a backup that this volume was already restored from.
        - name: restore
          image: {{ include "sluice.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - sh
            - -ec
            - |
              if cmp --silent "$1/backup.json" /var/lib/sluice/restored-backup.json; then exit; fi
              sluice restore --this-broker "$1"
              cp --force "$1/backup.json" /var/lib/sluice/restored-backup.json
              sync --file-system /var/lib/sluice
            - restore
            - {{ print "/restore/" (.Values.restore.path | default "") | quote }}
          env:
            {{- $env | nindent 12 }}
          securityContext:
            {{- include "sluice.container-security" . | trim | nindent 12 }}
          resources:
            {{- toYaml .Values.brokers.resources | nindent 12 }}
          volumeMounts:
            - { name: restore, mountPath: /restore, readOnly: true }
            {{- include "sluice.broker-mounts" . | nindent 12 }}
      {{- end }}
      containers:
        - name: broker
          image: {{ include "sluice.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - node
            {{- if ne (get (include "sluice.settings" (dict "root" . "port" "broker") | fromJson) "SLUICE_TUNE_V8") "false" }}
            - --heap-growing-percent=120
            - --max-semi-space-size=8
            {{- end }}
            - apps/broker/dist/main.js
          env:
            {{- $env | nindent 12 }}
          ports:
            - { name: broker, containerPort: 7001 }
            {{- if .Values.kafka.enabled }}
            - { name: kafka, containerPort: 9092 }
            {{- if .Values.kafka.outside.address }}
            - { name: kafka-outside, containerPort: 19092 }
            {{- end }}
            {{- end }}
          {{- include "sluice.probes" (dict "root" . "port" "broker" "startSeconds" (.Values.brokers.startupSeconds | default 1800)) | trim | nindent 10 }}
          securityContext:
            {{- include "sluice.container-security" . | trim | nindent 12 }}
          resources:
            {{- toYaml .Values.brokers.resources | nindent 12 }}
          volumeMounts:
            {{- include "sluice.broker-mounts" . | nindent 12 }}
      {{- if or $backup (include "sluice.volumes" .) }}
      volumes:
        {{- include "sluice.volumes" . | trim | nindent 8 }}
        {{- with $backup }}
        - name: restore
          persistentVolumeClaim: { claimName: {{ quote . }}, readOnly: true }
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    {{- $claims := dict "log" .Values.brokers.storage }}
    {{- if $ownPostgres }}{{ $_ := set $claims "postgres" .Values.postgres.storage }}{{ end }}
    {{- range $claim, $storage := $claims }}
    - metadata: { name: {{ $claim }} }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $storage.size }} } }
    {{- end }}
