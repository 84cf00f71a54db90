package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.text.JsonWriter;
import java.util.Map;

/** The conditions, metadata and label of a put. Each method returns a changed copy. */
public final class PutOptions {
    /** Nodes accept 16 KiB of headers, of which the name and the credentials need some. */
    private static final int METADATA_BYTES_MAX = 12 << 10;

    private final Map<String, String> headers;

    private PutOptions(Map<String, String> headers) {
        this.headers = headers;
    }

    /** Creates or replaces the document unconditionally. */
    public static PutOptions defaults() {
        return new PutOptions(Map.of());
    }

    /** Fails with {@link ConditionFailedException} if the document exists. */
    public PutOptions createOnly() {
        return new PutOptions(Arguments.with(headers, "If-None-Match", "*"));
    }

    /** Fails with {@link ConditionFailedException} unless the document has this version, or is missing if it is 0. */
    public PutOptions ifVersion(long version) {
        return new PutOptions(Arguments.with(headers, "If-Match", entityTag(version)));
    }

    /** Replaces the metadata of the document. */
    public PutOptions metadata(Map<String, String> metadata) {
        String json = JsonWriter.writeAscii(Map.copyOf(metadata));
        Arguments.require(json.length() <= METADATA_BYTES_MAX, "the metadata takes " + json.length()
                + " bytes as JSON, but a put can carry only " + METADATA_BYTES_MAX + "; store it with setMetadata");
        return new PutOptions(Arguments.with(headers, "Phoenixml-Metadata", json));
    }

    /** Sets one of the container's labels, or with {@link Labels#NONE}, removes the label. By default it is kept. */
    public PutOptions label(String label) {
        return new PutOptions(Arguments.with(headers, "Phoenixml-Label", Labels.checked(label)));
    }

    void addTo(Request request) {
        headers.forEach(request::header);
        // No document has this entity tag, so If-Match could never hold.
        if (entityTag(0).equals(headers.get("If-Match"))) {
            request.header("If-Match", null).header("If-None-Match", "*");
        }
    }

    static boolean canCarry(Map<String, String> metadata) {
        return JsonWriter.writeAscii(metadata).length() <= METADATA_BYTES_MAX;
    }

    static String entityTag(long version) {
        Arguments.atLeast(0, version, "version");
        return "\"" + version + "\"";
    }
}
