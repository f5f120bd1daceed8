# Three nodes on one machine, for testing. First put the certificates into tls/ next to this file,
# readable by user 65532. See docs/operate/deploy.md.
x-node: &node
  image: leaderd
  restart: on-failure
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  leaderd-0:
    <<: *node
    environment:
      MESH_LEADERSHIP__NODEID: leaderd-0
      MESH_LEADERSHIP__TLS__CERT: /etc/leaderd/tls/leaderd-0.pem
      MESH_LEADERSHIP__TLS__KEY: /etc/leaderd/tls/leaderd-0-key.pem
    volumes: ["./leaderd.yaml:/etc/leaderd/leaderd.yaml:ro", "./tls:/etc/leaderd/tls:ro", "data-0:/var/lib/leaderd"]
    networks: {default: {aliases: [leaderd-0.leaderd]}}
    ports: ["127.0.0.1:7411:7411", "127.0.0.1:7412:7412"]

  leaderd-1:
    <<: *node
    environment:
      MESH_LEADERSHIP__NODEID: leaderd-1
      MESH_LEADERSHIP__TLS__CERT: /etc/leaderd/tls/leaderd-1.pem
      MESH_LEADERSHIP__TLS__KEY: /etc/leaderd/tls/leaderd-1-key.pem
    volumes: ["./leaderd.yaml:/etc/leaderd/leaderd.yaml:ro", "./tls:/etc/leaderd/tls:ro", "data-1:/var/lib/leaderd"]
    networks: {default: {aliases: [leaderd-1.leaderd]}}
    ports: ["127.0.0.1:7421:7411", "127.0.0.1:7422:7412"]

  leaderd-2:
    <<: *node
    environment:
      MESH_LEADERSHIP__NODEID: leaderd-2
      MESH_LEADERSHIP__TLS__CERT: /etc/leaderd/tls/leaderd-2.pem
      MESH_LEADERSHIP__TLS__KEY: /etc/leaderd/tls/leaderd-2-key.pem
    volumes: ["./leaderd.yaml:/etc/leaderd/leaderd.yaml:ro", "./tls:/etc/leaderd/tls:ro", "data-2:/var/lib/leaderd"]
    networks: {default: {aliases: [leaderd-2.leaderd]}}
    ports: ["127.0.0.1:7431:7411", "127.0.0.1:7432:7412"]

volumes: {data-0: {}, data-1: {}, data-2: {}}
