version: '3'
services:
  node1:
    image: phoenixmldb/server:latest
    command: ["--cluster", "--node-id", "node1", "--peers", "node2:5433,node3:5433"]
    ports:
      - "5432:5432"
    volumes:
      - node1-data:/data
  node2:
    image: phoenixmldb/server:latest
    command: ["--cluster", "--node-id", "node2", "--peers", "node1:5433,node3:5433"]
    ports:
      - "5433:5432"
    volumes:
      - node2-data:/data
  node3:
    image: phoenixmldb/server:latest
    command: ["--cluster", "--node-id", "node3", "--peers", "node1:5433,node2:5433"]
    ports:
      - "5434:5432"
    volumes:
      - node3-data:/data
volumes:
  node1-data:
  node2-data:
  node3-data:
