# The binaries that users get, and the packages that contain them.
SHIPPED_BINARIES=(phoenixmldb-server phoenixmldb-controller phoenixmldb-cluster phoenixmldb-admin)
SHIPPED_PACKAGES=(phoenixmldb-server phoenixmldb-process phoenixmldb-cli)
