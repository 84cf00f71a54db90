# cluster-mode.yml is the Compose file of the Cluster Mode guide, verbatim. It names no host address for its ports, so this
# file makes a loopback address the default.
version: '3'
networks:
  default:
    driver_opts:
      com.docker.network.bridge.host_binding_ipv4: 127.0.0.40
