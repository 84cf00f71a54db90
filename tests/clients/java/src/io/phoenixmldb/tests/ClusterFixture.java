package io.phoenixmldb.tests;

import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.ReadOptions;
import java.util.UUID;

/** Gives each test a client of the secured cluster, and a container of its own. */
abstract class ClusterFixture {
    static final PhoenixmlClient db = PhoenixmlClient.create(System.getenv("PHOENIXMLDB_CONNECTION"));

    final String container = "java-" + UUID.randomUUID();

    ClusterFixture() {
        db.createContainer(container);
    }

    String text(String name) {
        return db.get(container, name, ReadOptions.strong()).text();
    }
}
