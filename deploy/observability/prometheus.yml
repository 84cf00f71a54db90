# Example Prometheus configuration for a PhoenixmlDb cluster. nodes.yml lists the nodes.
global:
  scrape_interval: 15s
  evaluation_interval: 15s
rule_files:
  - alerts.yml
scrape_configs:
  - job_name: phoenixmldb
    file_sd_configs:
      - files: [nodes.yml]
  # Each node's view of the whole cluster. All nodes are scraped so that the metrics survive a node failure.
  - job_name: phoenixmldb-cluster
    metrics_path: /cluster/metrics
    file_sd_configs:
      - files: [nodes.yml]
