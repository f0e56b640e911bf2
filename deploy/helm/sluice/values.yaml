# The image that the Dockerfile of the repository makes; the tag is the version of the chart when it is empty.
image:
  repository: sluice
  tag: ''
  pullPolicy: IfNotPresent

# 32 hex digits, such as those of `openssl rand -hex 16`: one cluster has one id, for good.
clusterId: ''

# A secret with the keys `cluster-secret` and `admin-key`. docs/operating/security.md says what they are.
secretName: sluice

# A secret with `tls.crt`, `tls.key` and `ca.crt`, such as cert-manager makes: TLS for clients and between processes.
# docs/operating/operations.md lists the names that the certificate needs.
tls:
  secretName: ''

brokers:
  # Those that make the cluster: 1, 3 or 5, and not changed later.
  count: 3
  # Settings of .env.example for all brokers.
  settings: {}
  resources:
    requests: { cpu: 500m, memory: 1Gi }
    limits: { memory: 2Gi }
  # The log: twice BROKER_LOG_BYTES, with room to spare.
  storage: { size: 10Gi, className: '' }
  # DoNotSchedule spreads brokers evenly over the nodes; ScheduleAnyway only prefers that. With fewer nodes than brokers, some
  # share a node either way, and fail together.
  spread: DoNotSchedule

# Runs beside each broker, and keeps its messages.
postgres:
  image: postgres:18-bookworm
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 1Gi }
  storage: { size: 100Gi, className: '' }
  # Servers of your own in place of these: one address for all brokers, in which $(BROKER_ID) is the number of each and
  # $(POSTGRES_PASSWORD) the key `postgres-password` of the secret above.
  # postgres://sluice:$(POSTGRES_PASSWORD)@postgres-$(BROKER_ID).databases.svc:5432/sluice
  url: ''

# Each pod has a load balancer, a write manager and a read manager. They keep nothing, so there may be any number.
front:
  replicas: 2
  # Settings of .env.example for all three.
  settings: {}
  # Of each of the three.
  resources:
    requests: { cpu: 250m, memory: 256Mi }
    limits: { memory: 1Gi }

# What clients connect to.
service:
  type: ClusterIP
  port: 8080
  annotations: {}

# For the operator of Prometheus. Metrics take a key with the scope `view`: the key `metrics-key` of the secret above.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
