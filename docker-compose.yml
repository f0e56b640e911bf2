# A Sluice cluster in containers: three brokers with a PostgreSQL server each, two write managers,
# two read managers and a load balancer. The load balancer publishes the HTTP port, and each broker a Kafka port.
#
#   echo "SLUICE_CLUSTER_SECRET=$(openssl rand -hex 32)" >> .env    # once
#   docker compose up --build --wait
#   curl http://127.0.0.1:8080/health/ready
#
# Kafka clients connect to 127.0.0.1:19092 from the host, and to broker-1:9092 from other containers. They need an access key,
# unless you set SLUICE_KAFKA_ACCESS=open.
#
# Settings come from the environment or from a `.env` file. .env.example lists them all.

name: sluice

# Put certificates and other files that settings refer to in ./certificates. A relative path such as
# SLUICE_TLS_CERT_FILE=certificates/cert.pem then works on the host and in the containers. See docs/operating/docker-compose.md.
x-certificates: &certificates ./certificates:/sluice/certificates:ro

# Each service builds the image under its own name. Every build after the first uses the cache.
x-node: &node
  build:
    context: .
  init: true
  restart: unless-stopped
  stop_grace_period: 20s
  volumes:
    - *certificates

x-postgres: &postgres
  image: postgres:18-bookworm
  # Otherwise a checkpoint syncs hundreds of megabytes at once, while publishes wait for the same disk.
  command: [postgres, -c, backend_flush_after=1MB]
  restart: unless-stopped
  # SIGINT requests a fast shutdown, in which PostgreSQL does not wait for clients to disconnect.
  stop_signal: SIGINT
  # Maximum time for the shutdown checkpoint. If PostgreSQL is killed earlier, it runs crash recovery at the next start.
  # The image's documentation warns that even 90 s may be too short.
  stop_grace_period: 5m
  environment:
    POSTGRES_USER: sluice
    POSTGRES_PASSWORD: ${SLUICE_POSTGRES_PASSWORD:-sluice}
    POSTGRES_DB: sluice
    POSTGRES_INITDB_ARGS: --encoding=UTF8 --locale=C
  healthcheck:
    test: ['CMD-SHELL', 'pg_isready --username=sluice --dbname=sluice --host=127.0.0.1']
    interval: 2s
    timeout: 2s
    retries: 30
    start_period: 30s

x-health: &health
  interval: 2s
  timeout: 2s
  retries: 15
  start_period: 60s

# Passes the settings of .env.example to the processes that read them. An empty value selects the setting's default.
x-cluster: &cluster
  SLUICE_CLUSTER_ID: ${SLUICE_CLUSTER_ID:-5106ce0000000000000000000000c0de}
  SLUICE_CLUSTER_SECRET: ${SLUICE_CLUSTER_SECRET:-}
  SLUICE_CLUSTER_SECRET_FILE: ${SLUICE_CLUSTER_SECRET_FILE:-}
  SLUICE_ADMIN_KEY: ${SLUICE_ADMIN_KEY:-}
  SLUICE_ADMIN_KEY_FILE: ${SLUICE_ADMIN_KEY_FILE:-}
  SLUICE_TLS_CERT_FILE: ${SLUICE_TLS_CERT_FILE:-}
  SLUICE_TLS_KEY_FILE: ${SLUICE_TLS_KEY_FILE:-}
  SLUICE_TLS_CA_FILE: ${SLUICE_TLS_CA_FILE:-}
  SLUICE_TLS_OPTIONAL: ${SLUICE_TLS_OPTIONAL:-}
  SLUICE_TLS_REPLACES_SECRET: ${SLUICE_TLS_REPLACES_SECRET:-}
  SLUICE_TLS_EXPIRY_WARNING_MS: ${SLUICE_TLS_EXPIRY_WARNING_MS:-}
  # The internal ports of brokers and managers are reachable only from this file's containers. The load balancer overrides this
  # setting below, and it does not apply to the Kafka listeners.
  SLUICE_ACCESS: open
  SLUICE_ALLOWED_ORIGINS: ${SLUICE_ALLOWED_ORIGINS:-}
  SLUICE_ALLOWED_HOSTS: ${SLUICE_ALLOWED_HOSTS:-}
  SLUICE_LOG_LEVEL: ${SLUICE_LOG_LEVEL:-}
  SLUICE_TUNE_V8: ${SLUICE_TUNE_V8:-}
  SLUICE_NTP_SERVERS: ${SLUICE_NTP_SERVERS:-}
  SLUICE_NTP_INTERVAL_MS: ${SLUICE_NTP_INTERVAL_MS:-}
  SLUICE_CLOCK_SKEW_MS_MAX: ${SLUICE_CLOCK_SKEW_MS_MAX:-}
  SLUICE_DEAD_AFTER_MS: ${SLUICE_DEAD_AFTER_MS:-}
  SLUICE_BROKER_DEAD_AFTER_MS: ${SLUICE_BROKER_DEAD_AFTER_MS:-}
  SLUICE_PRODUCER_DEAD_AFTER_MS: ${SLUICE_PRODUCER_DEAD_AFTER_MS:-}
  SLUICE_CONSUMER_DEAD_AFTER_MS: ${SLUICE_CONSUMER_DEAD_AFTER_MS:-}
  SLUICE_CLOSED_PARTITION_GRACE_MS: ${SLUICE_CLOSED_PARTITION_GRACE_MS:-}
  SLUICE_REPLICATION_FACTOR: ${SLUICE_REPLICATION_FACTOR:-}
  SLUICE_MESSAGE_BYTES_MAX: ${SLUICE_MESSAGE_BYTES_MAX:-}
  SLUICE_BODY_BYTES_MAX: ${SLUICE_BODY_BYTES_MAX:-}
  SLUICE_RESPONSE_BYTES_MAX: ${SLUICE_RESPONSE_BYTES_MAX:-}
  SLUICE_PARTITION_MESSAGES_MAX: ${SLUICE_PARTITION_MESSAGES_MAX:-}
  SLUICE_TOPIC_PARTITIONS_MAX: ${SLUICE_TOPIC_PARTITIONS_MAX:-}
  SLUICE_PRODUCE_TIMEOUT_MS: ${SLUICE_PRODUCE_TIMEOUT_MS:-}
  SLUICE_CONSUME_TIMEOUT_MS: ${SLUICE_CONSUME_TIMEOUT_MS:-}
  SLUICE_PARTITION_TIMEOUT_MS: ${SLUICE_PARTITION_TIMEOUT_MS:-}
  # These are not settings. A process that receives one fails, and says what to do.
  SLUICE_TLS_PLAIN:
  SLUICE_ANSWER_BYTES_MAX:
  SLUICE_PARTITION_PATIENCE_MS:
  LOAD_BALANCER_ANSWER_BYTES_MAX:
  READ_MANAGER_TOLERATE_MAINTENANCE:
  # Node and OpenTelemetry read these. Compose passes a name without a value only if it is set.
  NODE_EXTRA_CA_CERTS:
  OTEL_EXPORTER_OTLP_ENDPOINT:
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:
  OTEL_EXPORTER_OTLP_HEADERS:
  OTEL_EXPORTER_OTLP_TIMEOUT:
  OTEL_EXPORTER_OTLP_PROTOCOL:
  OTEL_EXPORTER_OTLP_TRACES_PROTOCOL:
  OTEL_TRACES_SAMPLER:
  OTEL_TRACES_SAMPLER_ARG:
  OTEL_TRACES_EXPORTER:
  OTEL_SERVICE_NAME:
  OTEL_RESOURCE_ATTRIBUTES:
  OTEL_BSP_MAX_QUEUE_SIZE:
  OTEL_BSP_SCHEDULE_DELAY:
  OTEL_SDK_DISABLED:
  OTEL_SEMCONV_STABILITY_OPT_IN:

# Managers authenticate HTTP clients, and brokers authenticate Kafka clients.
x-access: &access
  SLUICE_JWT_KEY_FILE: ${SLUICE_JWT_KEY_FILE:-}
  SLUICE_JWT_SECRET_FILE: ${SLUICE_JWT_SECRET_FILE:-}
  SLUICE_JWT_AUDIENCE: ${SLUICE_JWT_AUDIENCE:-}
  SLUICE_JWT_JWKS_URL: ${SLUICE_JWT_JWKS_URL:-}
  SLUICE_JWT_ISSUER: ${SLUICE_JWT_ISSUER:-}
  SLUICE_JWT_AUDIENCE_CLAIM: ${SLUICE_JWT_AUDIENCE_CLAIM:-}
  SLUICE_JWT_SCOPE_CLAIM: ${SLUICE_JWT_SCOPE_CLAIM:-}
  SLUICE_JWT_SCOPE_PREFIX: ${SLUICE_JWT_SCOPE_PREFIX:-}
  SLUICE_JWT_SUBJECT_SCOPES: ${SLUICE_JWT_SUBJECT_SCOPES:-}
  SLUICE_JWT_CLOCK_TOLERANCE_MS: ${SLUICE_JWT_CLOCK_TOLERANCE_MS:-}

x-broker: &broker
  <<: [*cluster, *access]
  SLUICE_BOOTSTRAP_BROKERS: 1=broker-1:7001,2=broker-2:7001,3=broker-3:7001
  BROKER_REPLACED_IDS: ${BROKER_REPLACED_IDS:-}
  BROKER_HOST: 0.0.0.0
  BROKER_PORT: '7001'
  BROKER_DATA_DIR: /var/lib/sluice
  BROKER_KAFKA_LISTENERS: inside://0.0.0.0:9092,outside://0.0.0.0:19092
  SLUICE_KAFKA_ACCESS: ${SLUICE_KAFKA_ACCESS:-}
  SLUICE_KAFKA_AUTO_CREATE_TOPICS: ${SLUICE_KAFKA_AUTO_CREATE_TOPICS:-}
  SLUICE_KAFKA_DEFAULT_PARTITIONS: ${SLUICE_KAFKA_DEFAULT_PARTITIONS:-}
  SLUICE_KAFKA_CONSUMER_SESSION_TIMEOUT_MS: ${SLUICE_KAFKA_CONSUMER_SESSION_TIMEOUT_MS:-}
  SLUICE_KAFKA_OFFSETS_RETENTION_MS: ${SLUICE_KAFKA_OFFSETS_RETENTION_MS:-}
  SLUICE_KAFKA_TRANSACTION_TIMEOUT_MS_MAX: ${SLUICE_KAFKA_TRANSACTION_TIMEOUT_MS_MAX:-}
  SLUICE_KAFKA_TRANSACTIONAL_ID_RETENTION_MS: ${SLUICE_KAFKA_TRANSACTIONAL_ID_RETENTION_MS:-}
  SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX: ${SLUICE_KAFKA_TRANSACTIONAL_IDS_MAX:-}
  # The Kafka listeners present the load balancer's certificate.
  LOAD_BALANCER_TLS_CERT_FILE: ${LOAD_BALANCER_TLS_CERT_FILE:-}
  LOAD_BALANCER_TLS_KEY_FILE: ${LOAD_BALANCER_TLS_KEY_FILE:-}
  BROKER_DATABASE_POOL_MAX: ${BROKER_DATABASE_POOL_MAX:-}
  BROKER_COMPRESSION: ${BROKER_COMPRESSION:-}
  BROKER_COMPRESS_AFTER_MS: ${BROKER_COMPRESS_AFTER_MS:-}
  BROKER_COMPRESSION_CPU_PERCENT: ${BROKER_COMPRESSION_CPU_PERCENT:-}
  BROKER_DATABASE_MAY_BE_OFF: ${BROKER_DATABASE_MAY_BE_OFF:-}
  BROKER_LOG_SEGMENT_BYTES: ${BROKER_LOG_SEGMENT_BYTES:-}
  BROKER_LOG_BYTES: ${BROKER_LOG_BYTES:-}
  BROKER_SCHEDULED_MESSAGES_MAX: ${BROKER_SCHEDULED_MESSAGES_MAX:-}
  SLUICE_CLUSTER_PARTITIONS_MAX: ${SLUICE_CLUSTER_PARTITIONS_MAX:-}
  SLUICE_CLUSTER_REGISTRATIONS_MAX: ${SLUICE_CLUSTER_REGISTRATIONS_MAX:-}
  SLUICE_CLUSTER_GROUPS_MAX: ${SLUICE_CLUSTER_GROUPS_MAX:-}
  SLUICE_CLUSTER_ACCESS_KEYS_MAX: ${SLUICE_CLUSTER_ACCESS_KEYS_MAX:-}
  BROKER_LOG_CACHE_BYTES: ${BROKER_LOG_CACHE_BYTES:-}
  BROKER_RECENT_BYTES: ${BROKER_RECENT_BYTES:-}
  BROKER_READ_CACHE_BYTES: ${BROKER_READ_CACHE_BYTES:-}
  BROKER_COPY_BYTES_PER_SECOND: ${BROKER_COPY_BYTES_PER_SECOND:-}
  BROKER_RETENTION_CHECK_MS: ${BROKER_RETENTION_CHECK_MS:-}
  BROKER_JOIN_BATCHES_AFTER_MS: ${BROKER_JOIN_BATCHES_AFTER_MS:-}
  BROKER_RETENTION_ACKED_MS_MIN: ${BROKER_RETENTION_ACKED_MS_MIN:-}
  BROKER_ABORTED_RETENTION_MS: ${BROKER_ABORTED_RETENTION_MS:-}
  BROKER_REPLICA_CHECK_MS: ${BROKER_REPLICA_CHECK_MS:-}
  BROKER_REPLICA_SCRUB_MS: ${BROKER_REPLICA_SCRUB_MS:-}
  BROKER_RECOVERY_QUIET_MS: ${BROKER_RECOVERY_QUIET_MS:-}
  BROKER_JOB_OUTCOME_BYTES: ${BROKER_JOB_OUTCOME_BYTES:-}
  BROKER_JOB_RESULT_DISK_BYTES: ${BROKER_JOB_RESULT_DISK_BYTES:-}
  BROKER_UNMATERIALISED_MEMORY_BYTES: ${BROKER_UNMATERIALISED_MEMORY_BYTES:-}
  BROKER_UNMATERIALISED_BYTES: ${BROKER_UNMATERIALISED_BYTES:-}

# The image's allocator settings suit brokers. The other services reuse large buffers, which saves page faults.
x-allocator: &allocator
  MALLOC_MMAP_THRESHOLD_: '8388608'
  MALLOC_TRIM_THRESHOLD_: '50331648'

x-manager: &manager
  <<: [*cluster, *access, *allocator]
  SLUICE_BROKERS: broker-1:7001,broker-2:7001,broker-3:7001
  SLUICE_BATCH_BYTES_MAX: ${SLUICE_BATCH_BYTES_MAX:-}
  SLUICE_BATCH_RECORDS_MAX: ${SLUICE_BATCH_RECORDS_MAX:-}
  SLUICE_PARTITION_QUEUE_BYTES_MAX: ${SLUICE_PARTITION_QUEUE_BYTES_MAX:-}
  SLUICE_QUEUE_BYTES_MAX: ${SLUICE_QUEUE_BYTES_MAX:-}
  READ_MANAGER_EXPECT_FAULT_TOLERANCE: ${READ_MANAGER_EXPECT_FAULT_TOLERANCE:-}

# Each program gets flags for V8's garbage collector, unless SLUICE_TUNE_V8 is false.
x-start-broker: &start-broker |
  printenv SLUICE_TUNE_V8 | grep -qx false && exec node apps/broker/dist/main.js
  exec node --heap-growing-percent=120 --max-semi-space-size=8 apps/broker/dist/main.js
x-start-write-manager: &start-write-manager |
  printenv SLUICE_TUNE_V8 | grep -qx false && exec node apps/write-manager/dist/main.js
  exec node --initial-old-space-size=96 apps/write-manager/dist/main.js
x-start-read-manager: &start-read-manager |
  printenv SLUICE_TUNE_V8 | grep -qx false && exec node apps/read-manager/dist/main.js
  exec node --initial-old-space-size=96 apps/read-manager/dist/main.js
x-start-load-balancer: &start-load-balancer |
  printenv SLUICE_TUNE_V8 | grep -qx false && exec node apps/load-balancer/dist/main.js
  exec node --initial-old-space-size=96 apps/load-balancer/dist/main.js

x-broker-check: &broker-check
  <<: *health
  test:
    [
      'CMD',
      'node',
      '-e',
      "fetch('http://127.0.0.1:7001/health/ready').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))",
    ]

x-read-check: &read-check
  <<: *health
  test:
    [
      'CMD',
      'node',
      '-e',
      "fetch('http://127.0.0.1:7201/health/ready').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))",
    ]

services:
  postgres-1:
    <<: *postgres
    volumes:
      - postgres-1:/var/lib/postgresql

  postgres-2:
    <<: *postgres
    volumes:
      - postgres-2:/var/lib/postgresql

  postgres-3:
    <<: *postgres
    volumes:
      - postgres-3:/var/lib/postgresql

  broker-1:
    <<: *node
    depends_on:
      postgres-1:
        condition: service_healthy
    volumes:
      - broker-1:/var/lib/sluice
      - *certificates
    environment:
      <<: *broker
      BROKER_ID: '1'
      BROKER_ADVERTISED_HOST: broker-1
      BROKER_DATABASE_URL: postgres://sluice:${SLUICE_POSTGRES_PASSWORD:-sluice}@postgres-1:5432/sluice
      BROKER_KAFKA_ADVERTISED_LISTENERS: inside://broker-1:9092,outside://${SLUICE_KAFKA_ADVERTISED_HOST:-${SLUICE_HOST:-127.0.0.1}}:${SLUICE_KAFKA_PORT_1:-19092}
    ports:
      - host_ip: ${SLUICE_HOST:-127.0.0.1}
        published: '${SLUICE_KAFKA_PORT_1:-19092}'
        target: 19092
    command: [sh, -c, *start-broker]
    healthcheck: *broker-check

  broker-2:
    <<: *node
    depends_on:
      postgres-2:
        condition: service_healthy
    volumes:
      - broker-2:/var/lib/sluice
      - *certificates
    environment:
      <<: *broker
      BROKER_ID: '2'
      BROKER_ADVERTISED_HOST: broker-2
      BROKER_DATABASE_URL: postgres://sluice:${SLUICE_POSTGRES_PASSWORD:-sluice}@postgres-2:5432/sluice
      BROKER_KAFKA_ADVERTISED_LISTENERS: inside://broker-2:9092,outside://${SLUICE_KAFKA_ADVERTISED_HOST:-${SLUICE_HOST:-127.0.0.1}}:${SLUICE_KAFKA_PORT_2:-19093}
    ports:
      - host_ip: ${SLUICE_HOST:-127.0.0.1}
        published: '${SLUICE_KAFKA_PORT_2:-19093}'
        target: 19092
    command: [sh, -c, *start-broker]
    healthcheck: *broker-check

  broker-3:
    <<: *node
    depends_on:
      postgres-3:
        condition: service_healthy
    volumes:
      - broker-3:/var/lib/sluice
      - *certificates
    environment:
      <<: *broker
      BROKER_ID: '3'
      BROKER_ADVERTISED_HOST: broker-3
      BROKER_DATABASE_URL: postgres://sluice:${SLUICE_POSTGRES_PASSWORD:-sluice}@postgres-3:5432/sluice
      BROKER_KAFKA_ADVERTISED_LISTENERS: inside://broker-3:9092,outside://${SLUICE_KAFKA_ADVERTISED_HOST:-${SLUICE_HOST:-127.0.0.1}}:${SLUICE_KAFKA_PORT_3:-19094}
    ports:
      - host_ip: ${SLUICE_HOST:-127.0.0.1}
        published: '${SLUICE_KAFKA_PORT_3:-19094}'
        target: 19092
    command: [sh, -c, *start-broker]
    healthcheck: *broker-check

  write-manager:
    <<: *node
    # Waiting for healthy brokers would keep the cluster down while one broker cannot start.
    depends_on: &after-brokers
      broker-1:
        condition: service_started
      broker-2:
        condition: service_started
      broker-3:
        condition: service_started
    environment:
      <<: *manager
      WRITE_MANAGER_ID: '1'
      WRITE_MANAGER_HOST: 0.0.0.0
      WRITE_MANAGER_PORT: '7101'
    command: [sh, -c, *start-write-manager]
    healthcheck: &write-check
      <<: *health
      test:
        [
          'CMD',
          'node',
          '-e',
          "fetch('http://127.0.0.1:7101/health/ready').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))",
        ]

  write-manager-2:
    <<: *node
    depends_on: *after-brokers
    environment:
      <<: *manager
      WRITE_MANAGER_ID: '2'
      WRITE_MANAGER_HOST: 0.0.0.0
      WRITE_MANAGER_PORT: '7101'
    command: [sh, -c, *start-write-manager]
    healthcheck: *write-check

  read-manager-1:
    <<: *node
    depends_on: *after-brokers
    environment:
      <<: *manager
      READ_MANAGER_ID: '1'
      READ_MANAGER_HOST: 0.0.0.0
      READ_MANAGER_PORT: '7201'
    command: [sh, -c, *start-read-manager]
    healthcheck: *read-check

  read-manager-2:
    <<: *node
    depends_on: *after-brokers
    environment:
      <<: *manager
      READ_MANAGER_ID: '2'
      READ_MANAGER_HOST: 0.0.0.0
      READ_MANAGER_PORT: '7201'
    command: [sh, -c, *start-read-manager]
    healthcheck: *read-check

  load-balancer:
    <<: *node
    depends_on:
      write-manager:
        condition: service_healthy
      write-manager-2:
        condition: service_healthy
      read-manager-1:
        condition: service_healthy
      read-manager-2:
        condition: service_healthy
    environment:
      <<: [*cluster, *allocator]
      LOAD_BALANCER_HOST: 0.0.0.0
      LOAD_BALANCER_PORT: '8080'
      LOAD_BALANCER_PUBLISHED_HOST: ${SLUICE_HOST:-127.0.0.1}
      SLUICE_ACCESS: ${SLUICE_ACCESS:-}
      # Other containers connect to the load balancer by its service name.
      SLUICE_ALLOWED_HOSTS: load-balancer,${SLUICE_ALLOWED_HOSTS:-}
      LOAD_BALANCER_WRITE_MANAGERS: http://write-manager:7101,http://write-manager-2:7101
      LOAD_BALANCER_READ_MANAGERS: http://read-manager-1:7201,http://read-manager-2:7201
      LOAD_BALANCER_TLS_CERT_FILE: ${LOAD_BALANCER_TLS_CERT_FILE:-}
      LOAD_BALANCER_TLS_KEY_FILE: ${LOAD_BALANCER_TLS_KEY_FILE:-}
      LOAD_BALANCER_CALL_TIMEOUT_MS: ${LOAD_BALANCER_CALL_TIMEOUT_MS:-}
      LOAD_BALANCER_WAIT_TIMEOUT_MS: ${LOAD_BALANCER_WAIT_TIMEOUT_MS:-}
      LOAD_BALANCER_CALLS_MAX: ${LOAD_BALANCER_CALLS_MAX:-}
      LOAD_BALANCER_POLLS_MAX: ${LOAD_BALANCER_POLLS_MAX:-}
      LOAD_BALANCER_BODIES_BYTES_MAX: ${LOAD_BALANCER_BODIES_BYTES_MAX:-}
      LOAD_BALANCER_RESPONSE_BYTES_MAX: ${LOAD_BALANCER_RESPONSE_BYTES_MAX:-}
      LOAD_BALANCER_CONNECTIONS_MAX: ${LOAD_BALANCER_CONNECTIONS_MAX:-}
      LOAD_BALANCER_CONNECT_TIMEOUT_MS: ${LOAD_BALANCER_CONNECT_TIMEOUT_MS:-}
      LOAD_BALANCER_HEALTH_INTERVAL_MS: ${LOAD_BALANCER_HEALTH_INTERVAL_MS:-}
      LOAD_BALANCER_HEALTH_TIMEOUT_MS: ${LOAD_BALANCER_HEALTH_TIMEOUT_MS:-}
      LOAD_BALANCER_DRAIN_MS: ${LOAD_BALANCER_DRAIN_MS:-}
      LOAD_BALANCER_REQUEST_ID_REPEATS: ${LOAD_BALANCER_REQUEST_ID_REPEATS:-}
      LOAD_BALANCER_GZIP: ${LOAD_BALANCER_GZIP:-}
    ports:
      - host_ip: ${SLUICE_HOST:-127.0.0.1}
        published: '${SLUICE_PORT:-8080}'
        target: 8080
    command: [sh, -c, *start-load-balancer]
    healthcheck:
      <<: *health
      test:
        [
          'CMD',
          'node',
          '-e',
          "fetch('http://127.0.0.1:8080/health/ready').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))",
        ]

volumes:
  postgres-1:
  postgres-2:
  postgres-3:
  broker-1:
  broker-2:
  broker-3:
