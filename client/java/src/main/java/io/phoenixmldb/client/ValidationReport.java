package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;

/**
 * The findings in one stored document.
 *
 * @param name the name within its container
 * @param violations the first 20 violations; none if the document is valid
 * @param truncated whether there are further violations
 * @param warnings Schematron findings that leave the document valid
 */
public record ValidationReport(
        String name, List<SchemaViolation> violations, boolean truncated, List<SchemaViolation> warnings) {
    static ValidationReport from(Json json) {
        return new ValidationReport(
                json.text("name"),
                SchemaViolation.list(json, "violations"),
                json.bool("truncated"),
                SchemaViolation.list(json, "warnings"));
    }
}
