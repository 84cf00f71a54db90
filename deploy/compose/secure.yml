# A cluster of three nodes whose clients must use TLS and log in.
#
#   deploy/docker/build.sh
#   (umask 077; openssl rand -hex 16 > deploy/compose/admin.password)
#   docker compose -f deploy/compose/secure.yml up -d
#   docker compose -f deploy/compose/secure.yml logs close      # shows the fingerprint
#   phoenixmldb-cluster login admin --secret-file deploy/compose/admin.password --trust FINGERPRINT
#
# The nodes refuse every client until `close` has made the first user. To serve other machines, replace 127.0.0.1 by this one's address.
services:
  node1:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node1", "--peers", "node2:5433,node3:5433", "--require-auth"]
    ports:
      - "127.0.0.1:5432:5432"
    volumes:
      - node1-data:/data
  node2:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node2", "--peers", "node1:5433,node3:5433", "--require-auth"]
    ports:
      - "127.0.0.1:5433:5432"
    volumes:
      - node2-data:/data
  node3:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node3", "--peers", "node1:5433,node2:5433", "--require-auth"]
    ports:
      - "127.0.0.1:5434:5432"
    volumes:
      - node3-data:/data
  # Takes the steps that are missing, and ends. It shares the network of node1, which lets its own machine in.
  close:
    image: phoenixmldb/server:local
    network_mode: "service:node1"
    # Root can read the password, whoever owns its file.
    user: "0"
    entrypoint: ["/bin/phoenixmldb-cluster", "--endpoint", "127.0.0.1:5432", "--timeout", "60s"]
    command: ["secure", "--all", "--yes", "--user", "admin", "--secret-file", "/run/secrets/admin", "--ca", "/data/ca.crt"]
    restart: "on-failure:3"
    healthcheck:
      disable: true
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}
    secrets: [admin]
    volumes:
      - close-data:/data
secrets:
  admin:
    file: ${PHOENIXMLDB_ADMIN_PASSWORD_FILE:-./admin.password}
volumes:
  node1-data:
  node2-data:
  node3-data:
  close-data:
