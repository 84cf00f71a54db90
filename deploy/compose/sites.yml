# Two clusters of three nodes: the primary `east`, and its standby `west`. See docs/operate/standby.md.
#
#   deploy/docker/build.sh
#   export COMPOSE_FILE=deploy/compose/sites.yml
#   docker compose up -d
#   docker compose exec west1 phoenixmldb-cluster standby status
#
# To lose a site, promote the other one, and fail back:
#
#   docker compose kill east1 east2 east3
#   docker compose exec west1 phoenixmldb-cluster standby promote
#   docker compose up -d --wait east1 east2 east3
#   docker compose run --rm cli -e east1:5432 standby follow west1:5432 --primary-ca /west/tls/ca.crt --save-to /data/lost
#   docker compose exec west1 phoenixmldb-cluster standby switchover
#
# The clusters have no users, and trust their shared network. Only this machine can reach the ports; docker-compose.yml says how to
# change that.
name: phoenixmldb-sites
x-node: &node
  image: phoenixmldb/server:local
  environment:
    PHOENIXMLDB_TRUSTED_HOSTS: &subnet 172.29.54.0/24
x-cli: &cli
  image: phoenixmldb/server:local
  entrypoint: ["/bin/phoenixmldb-cluster", "--timeout", "60s"]
  healthcheck:
    disable: true
  volumes:
    # For the CA certificates. Outside a test, copy only tls/ca.crt.
    - east1-data:/east:ro
    - west1-data:/west:ro
    - cli-data:/data
services:
  east1:
    <<: *node
    command: ["--cluster", "--cluster-id", "east", "--node-id", "east1", "--peers", "east2:5433,east3:5433"]
    ports:
      - "127.0.0.1:5452:5432"
    volumes:
      - east1-data:/data
  east2:
    <<: *node
    command: ["--cluster", "--cluster-id", "east", "--node-id", "east2", "--peers", "east1:5433,east3:5433"]
    ports:
      - "127.0.0.1:5453:5432"
    volumes:
      - east2-data:/data
  east3:
    <<: *node
    command: ["--cluster", "--cluster-id", "east", "--node-id", "east3", "--peers", "east1:5433,east2:5433"]
    ports:
      - "127.0.0.1:5454:5432"
    volumes:
      - east3-data:/data
  west1:
    <<: *node
    command: ["--cluster", "--cluster-id", "west", "--node-id", "west1", "--peers", "west2:5433,west3:5433"]
    ports:
      - "127.0.0.1:5462:5432"
    volumes:
      - west1-data:/data
  west2:
    <<: *node
    command: ["--cluster", "--cluster-id", "west", "--node-id", "west2", "--peers", "west1:5433,west3:5433"]
    ports:
      - "127.0.0.1:5463:5432"
    volumes:
      - west2-data:/data
  west3:
    <<: *node
    command: ["--cluster", "--cluster-id", "west", "--node-id", "west3", "--peers", "west1:5433,west2:5433"]
    ports:
      - "127.0.0.1:5464:5432"
    volumes:
      - west3-data:/data
  # Makes west follow east, and ends. Once west is the primary, the command is refused and changes nothing.
  follow:
    <<: *cli
    command: ["-e", "west1:5432", "standby", "follow", "east1:5432,east2:5432,east3:5432", "--primary-ca", "/east/tls/ca.crt"]
    restart: "on-failure:3"
    depends_on:
      east1: {condition: service_healthy}
      east2: {condition: service_healthy}
      east3: {condition: service_healthy}
      west1: {condition: service_healthy}
      west2: {condition: service_healthy}
      west3: {condition: service_healthy}
  # The command line, with both CA certificates and a volume for saved writes.
  cli:
    <<: *cli
    profiles: ["cli"]
networks:
  default:
    ipam:
      config:
        - subnet: *subnet
volumes:
  east1-data:
  east2-data:
  east3-data:
  west1-data:
  west2-data:
  west3-data:
  cli-data:
