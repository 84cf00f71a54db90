# Prometheus and Grafana for the cluster in deploy/compose/docker-compose.yml. Start everything from the repository root:
#
#   docker compose -f deploy/compose/docker-compose.yml -f deploy/observability/compose.yml up -d
#
# Paths are relative to the first file's directory. The ports are bound to localhost because Grafana has no password.
services:
  prometheus:
    image: prom/prometheus:v3.5.0
    command: ["--config.file=/etc/prometheus/prometheus.yml"]
    ports:
      - "127.0.0.1:9090:9090"
    volumes:
      - ../observability:/etc/prometheus:ro
  grafana:
    image: grafana/grafana:12.0.2
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/dashboards/dashboard.json
    ports:
      - "127.0.0.1:3000:3000"
    volumes:
      - ../observability/grafana:/etc/dashboards:ro
      - ../observability/grafana/provisioning:/etc/grafana/provisioning:ro
