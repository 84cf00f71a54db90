# A cluster with three controllers and three data nodes. Only this machine can reach the port; docker-compose.yml says how to
# change that.
x-controller: &controller
  image: phoenixmldb/server:local
  entrypoint: ["/bin/phoenixmldb-controller"]
services:
  c1:
    <<: *controller
    command: ["--node-id", "c1", "--cluster-id", "split", "--peers", "c2:5433,c3:5433", "--expect-data-nodes", "3"]
    volumes:
      - c1-data:/data
  c2:
    <<: *controller
    command: ["--node-id", "c2", "--cluster-id", "split", "--peers", "c1:5433,c3:5433", "--expect-data-nodes", "3"]
    volumes:
      - c2-data:/data
  c3:
    <<: *controller
    command: ["--node-id", "c3", "--cluster-id", "split", "--peers", "c1:5433,c2:5433", "--expect-data-nodes", "3"]
    volumes:
      - c3-data:/data
  d1:
    image: phoenixmldb/server:local
    command: ["--node-id", "d1", "--controllers", "c1:5433,c2:5433,c3:5433"]
    ports:
      - "127.0.0.1:5442:5432"
    volumes:
      - d1-data:/data
  d2:
    image: phoenixmldb/server:local
    command: ["--node-id", "d2", "--controllers", "c1:5433,c2:5433,c3:5433"]
    volumes:
      - d2-data:/data
  d3:
    image: phoenixmldb/server:local
    command: ["--node-id", "d3", "--controllers", "c1:5433,c2:5433,c3:5433"]
    volumes:
      - d3-data:/data
  # The dashboard. Start it with: docker compose -f deploy/compose/split.yml run --rm dashboard
  dashboard:
    image: phoenixmldb/server:local
    entrypoint: ["/bin/phoenixmldb-cluster", "--endpoint", "d1:5432,d2:5432,d3:5432", "dashboard"]
    # A member's address needs no credentials.
    network_mode: "service:c1"
    profiles: ["dashboard"]
volumes:
  c1-data:
  c2-data:
  c3-data:
  d1-data:
  d2-data:
  d3-data:
