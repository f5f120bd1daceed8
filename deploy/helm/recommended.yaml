# The values for a new release: helm install leaderd deploy/helm -f deploy/helm/recommended.yaml --set image=IMAGE
# They are not the defaults, because tools such as Argo CD cannot tell a new release from one that must keep its certificates.
certificates: {enabled: true}
spread: true
serviceAccountTokens: {issuerFromToken: true}
