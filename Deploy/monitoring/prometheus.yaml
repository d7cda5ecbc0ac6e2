# A Prometheus configuration for a FileStore cluster. Use it as it is, or copy its entries into your own.
# Paths are relative to this file. See Docs/Operating/Monitoring.md.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yaml

scrape_configs:
  # The rules and the dashboard depend on this job name and on the label `cluster`.
  - job_name: filestore
    scheme: https
    tls_config:
      # The cluster's ca/nodes.pem. For several clusters, concatenate their files.
      ca_file: filestore-nodes.pem
    static_configs:
      - targets: ["10.0.0.1:7101", "10.0.0.2:7101", "10.0.0.3:7101"]
        labels:
          cluster: shop
    # A node exports nine series for each replica, which adds up with thousands of tables. The rules and the dashboard
    # need only those of the system shard. Remove this entry to keep all of them.
    metric_relabel_configs:
      - source_labels: [shard]
        regex: "[2-9]|[0-9]{2,}"
        action: drop
