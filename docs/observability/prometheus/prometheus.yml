# Scrapes the nodes of one cluster. List your nodes below. Put the CA certificate and a
# client certificate with the read role into tls/ next to this file.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - rules.yml

# Uncomment this to send the alerts to an Alertmanager with alertmanager.yml.
# alerting:
#   alertmanagers:
#     - static_configs:
#         - targets: [alertmanager.example:9093]

scrape_configs:
  # Use one job per cluster. The dashboard's "Cluster" variable selects a job.
  - job_name: leadership
    scheme: https
    tls_config:
      ca_file: tls/ca.pem
      cert_file: tls/read.pem
      key_file: tls/read-key.pem
      min_version: TLS13
    static_configs:
      - targets:
          - node-1.example:7411
          - node-2.example:7411
          - node-3.example:7411
