apiVersion: v2
name: sluice
description: A Sluice cluster, with a PostgreSQL server for each broker.
type: application
version: 0.4.0
appVersion: 0.4.0
# Containers that start before the others of their pod, and end after them.
kubeVersion: '>=1.29.0-0'
