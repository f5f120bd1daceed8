# The configuration shared by all nodes. Each node gets its id and certificate from the environment:
# MESH_LEADERSHIP__NODEID, MESH_LEADERSHIP__TLS__CERT and MESH_LEADERSHIP__TLS__KEY.
mesh:
  leadership:
    clusterId: production
    dataDir: /var/lib/leaderd
    listeners: {http: "0.0.0.0:7411", grpc: "0.0.0.0:7412", peer: "0.0.0.0:7413"}
    tls: {ca: /etc/leaderd/tls/ca.pem}
    peers:
      - {id: leaderd-0, address: "leaderd-0.leaderd:7413", http: "leaderd-0.leaderd:7411", grpc: "leaderd-0.leaderd:7412"}
      - {id: leaderd-1, address: "leaderd-1.leaderd:7413", http: "leaderd-1.leaderd:7411", grpc: "leaderd-1.leaderd:7412"}
      - {id: leaderd-2, address: "leaderd-2.leaderd:7413", http: "leaderd-2.leaderd:7411", grpc: "leaderd-2.leaderd:7412"}
    scopes: [global-control]
    access:
      grants: # the scopes that each member may lead
        - {match: "spiffe://production/member/billing", scopes: ["billing/*"]}
