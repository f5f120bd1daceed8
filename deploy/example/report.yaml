# Kubernetes may start a CronJob twice, or not at all. This one starts every ten minutes, and omnirelay runs the report once an hour.
apiVersion: batch/v1
kind: CronJob
metadata: {name: report}
spec:
  schedule: "*/10 * * * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          serviceAccountName: report
          securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
          initContainers:
            - name: witness
              restartPolicy: Always
              image: example.com/orders:1
              command: [/omnirelay, witness]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
          containers:
            - name: report
              image: example.com/orders:1
              command: [/omnirelay, run, --scope, orders/report, --once-per, 1h, --, /omnirelay, mesh, peers, list]
              securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
              volumeMounts: [{name: leadership, mountPath: /etc/omnirelay}, {name: witness, mountPath: /run/omnirelay}]
          volumes:
            - {name: witness, emptyDir: {medium: Memory}}
            - name: leadership
              projected:
                sources:
                  - configMap: {name: leadership}
                  - serviceAccountToken: {path: token, audience: production}
