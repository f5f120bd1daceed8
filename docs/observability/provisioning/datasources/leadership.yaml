# The Prometheus that scrapes the nodes. Copy this file to Grafana's
# provisioning/datasources directory, and set PROMETHEUS_URL in Grafana's environment.
apiVersion: 1
datasources:
  - name: Leadership
    uid: omnirelay-leadership-prometheus
    type: prometheus
    access: proxy
    url: ${PROMETHEUS_URL}
    jsonData:
      httpMethod: POST
      prometheusType: Prometheus
      # Must equal scrape_interval in prometheus.yml.
      timeInterval: 5s
