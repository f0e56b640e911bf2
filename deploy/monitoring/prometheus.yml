# Example Prometheus configuration. It discovers every process through a load balancer, including brokers that are added later.
# Use one job per cluster, because the alerts and the dashboard identify a cluster by its job label.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml
  - outbox-alerts.yml

scrape_configs:
  - job_name: sluice
    http_sd_configs:
      # List every load balancer. Each one reports itself, its managers and the brokers.
      - url: http://127.0.0.1:8080/metrics/targets
        refresh_interval: 30s
