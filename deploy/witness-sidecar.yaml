# An application with a witness, which reports its crash so that the successor need not wait for the lease.
# See docs/build/failover.md. Replace the images, the node addresses and the name of the secret. deploy/example does the same
# with a service account instead of a secret.
# It needs Kubernetes 1.29 or later, where an init container can be a sidecar.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  replicas: 2
  selector:
    matchLabels: {app: worker}
  template:
    metadata:
      labels: {app: worker}
    spec:
      shareProcessNamespace: true # needed before Linux 6.5; remove it if the application is omnirelay run
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      initContainers:
        - name: witness
          restartPolicy: Always # a sidecar: it starts before the application and stops after it
          image: leaderd
          command: [/omnirelay, witness, --ca, /etc/omnirelay/ca.crt]
          args: # each node under a name that is in its certificate, as in cluster.json
            - --grpc-url=leaderd-0.leaderd.default.svc:7412
            - --grpc-url=leaderd-1.leaderd.default.svc:7412
            - --grpc-url=leaderd-2.leaderd.default.svc:7412
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: witness, mountPath: /run/omnirelay}
            - {name: ca, mountPath: /etc/omnirelay, readOnly: true}
      containers:
        - name: worker
          image: worker
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: witness, mountPath: /run/omnirelay}
      volumes:
        - name: witness
          emptyDir: {medium: Memory}
        - name: ca
          secret:
            secretName: worker-tls
            items: [{key: ca.crt, path: ca.crt}]
