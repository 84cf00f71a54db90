# A cluster of three nodes. Build the image first: deploy/docker/build.sh
#
# This machine's clients arrive from Docker's gateway address, which the empty cluster trusts as soon as they write. If an error
# names another address, admit it with: docker compose exec node1 phoenixmldb-cluster allow ADDRESS
#
# Only this machine can reach the ports. To serve other hosts, replace 127.0.0.1 by the machine's private address. Docker ignores the
# rules of ufw and firewalld, and can make every client appear as the gateway, so prefer secure.yml, which requires a login.
services:
  node1:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node1", "--peers", "node2:5433,node3:5433"]
    ports:
      - "127.0.0.1:5432:5432"
    volumes:
      - node1-data:/data
  node2:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node2", "--peers", "node1:5433,node3:5433"]
    ports:
      - "127.0.0.1:5433:5432"
    volumes:
      - node2-data:/data
  node3:
    image: phoenixmldb/server:local
    command: ["--cluster", "--node-id", "node3", "--peers", "node1:5433,node2:5433"]
    ports:
      - "127.0.0.1:5434:5432"
    volumes:
      - node3-data:/data
volumes:
  node1-data:
  node2-data:
  node3-data:
