package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.text.Json;

/** The role of a cluster. The lineage is equal for a primary and its standby. */
record Site(String lineage, boolean standby, long takeovers, long promotedMs) {
    /** A cluster that has never had a standby. */
    static Site alone(String incarnation) {
        return new Site(incarnation, false, 0, 0);
    }

    static Site from(Json topology) {
        if (!topology.has("site")) {
            return alone(topology.text("incarnation"));
        }
        Json site = topology.object("site");
        return new Site(
                site.text("lineage"), site.bool("standby"), site.integer("takeovers"), site.integer("promotedMs"));
    }

    /** Whether a client of another cluster of the same lineage must turn to this one. */
    boolean isPrimaryFor(Site own) {
        return !standby && (takeovers > own.takeovers || (own.standby && takeovers == own.takeovers));
    }
}
