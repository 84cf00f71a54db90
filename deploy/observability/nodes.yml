# Client ports of all nodes, including controllers. Prometheus reloads this file automatically.
# To monitor several clusters, repeat the entry with a distinct cluster label for each.
- targets: ["node1:5432", "node2:5432", "node3:5432"]
  labels:
    cluster: default
