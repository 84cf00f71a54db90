/** The Java client for PhoenixmlDb Cluster. */
module io.phoenixmldb.client {
    requires transitive java.xml;

    exports io.phoenixmldb.client;
}
