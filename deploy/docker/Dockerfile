# Contains the binaries, their shared libraries, a CA bundle, licenses and a data directory. build.sh stages the files.
FROM scratch
COPY root/ /
COPY --chown=65532:65532 own/ /
ENV PATH=/bin PHOENIXMLDB_DATA=/data HOME=/tmp
# A standalone server listens on loopback by default, which a published port does not reach. Unlike PHOENIXMLDB_BIND, this
# changes only the default, and leaves the address in a configuration file in force.
ENV PHOENIXMLDB_STANDALONE_BIND=::
USER 65532:65532
VOLUME /data
EXPOSE 5432 5433
# The command takes the port from PHOENIXMLDB_PORT.
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s CMD ["/bin/phoenixmldb-cluster", "--endpoint", "127.0.0.1", "ready"]
ENTRYPOINT ["/bin/phoenixmldb-server"]
ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="PhoenixmlDb Cluster" \
      org.opencontainers.image.description="A distributed database for XML and JSON documents" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION" \
      org.opencontainers.image.revision="$REVISION"
