# Copy this file to Grafana's provisioning/dashboards directory. Grafana then loads the
# dashboard from the directory in the environment variable LEADERSHIP_DASHBOARDS.
apiVersion: 1
providers:
  - name: leadership
    folder: Leadership
    type: file
    updateIntervalSeconds: 30
    allowUiUpdates: false
    options:
      path: ${LEADERSHIP_DASHBOARDS}
