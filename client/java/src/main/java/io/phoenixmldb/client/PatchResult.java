package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.http.Response;
import java.io.IOException;
import java.io.OutputStream;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The outcome of a patch.
 *
 * @param version the new version of the document, or zero in a transaction
 * @param warnings the violations that the container's schemas tolerate
 */
public record PatchResult(long version, List<SchemaViolation> warnings) {
    /** A proxy may weaken the entity tag. */
    private static final Pattern VERSION = Pattern.compile("\\d+");

    static PatchResult read(Response response) throws IOException {
        Matcher tag = VERSION.matcher(response.header("ETag").orElse(""));
        long version = tag.find() ? Long.parseLong(tag.group()) : 0;
        if (response.status() != 204) {
            return new PatchResult(version, SchemaViolation.list(response.json(), "warnings"));
        }
        // Only a finished response leaves its connection reusable.
        response.body().transferTo(OutputStream.nullOutputStream());
        return new PatchResult(version, List.of());
    }
}
