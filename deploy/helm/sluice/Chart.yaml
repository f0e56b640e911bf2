apiVersion: v2
name: sluice
description: A Sluice cluster, with a PostgreSQL server for each broker.
type: application
version: 0.11.0
appVersion: 0.11.0
# PostgreSQL runs as a native sidecar container, which needs Kubernetes 1.29.
kubeVersion: '>=1.29.0-0'
