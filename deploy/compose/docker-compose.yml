# A cluster of three nodes. Build the image first: deploy/docker/build.sh
#
# Only this machine can reach the ports, because there is no authentication. To serve a private network, replace 127.0.0.1 by the
# machine's address there. Docker ignores the rules of ufw and firewalld. secure.yml is the same cluster with encryption and logins.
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
