# The configuration of one node. Only nodeId, tls.cert and tls.key differ between nodes.
mesh:
  leadership:
    nodeId: leaderd-0
    clusterId: production
    dataDir: /var/lib/leaderd
    listeners: {http: "0.0.0.0:7411", grpc: "0.0.0.0:7412", peer: "0.0.0.0:7413"}
    tls: {ca: tls/ca.pem, cert: tls/leaderd-0.pem, key: tls/leaderd-0-key.pem}
    peers:
      - {id: leaderd-0, address: "leaderd-0.leaderd:7413", http: "leaderd-0.leaderd:7411", grpc: "leaderd-0.leaderd:7412"}
      - {id: leaderd-1, address: "leaderd-1.leaderd:7413", http: "leaderd-1.leaderd:7411", grpc: "leaderd-1.leaderd:7412"}
      - {id: leaderd-2, address: "leaderd-2.leaderd:7413", http: "leaderd-2.leaderd:7411", grpc: "leaderd-2.leaderd:7412"}
    access:
      grants: # the scopes that each member may lead
        - {match: "spiffe://production/member/billing", scopes: ["billing/*"]}
