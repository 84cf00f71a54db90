package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * Describes a container.
 *
 * @param name the name of the container
 * @param created when it was created
 * @param shardKeyPath the path of the shard key, unless documents are sharded by name
 * @param preserveWhitespace whether whitespace between elements is kept
 * @param documents the number of documents, if they were counted
 * @param bytes their total size, if they were counted
 * @param history how long earlier versions stay readable, unless history is off
 * @param expireAfter when unchanged documents are deleted, unless expiry is off
 * @param xmlSchema the XML Schema, RELAX NG schema or DTD, as {@code container/name}
 * @param jsonSchema the JSON Schema
 * @param schematron the Schematron schema
 * @param schematronPhase its phase, unless that is the default one
 * @param ignoredChecks the checks that validation leaves out
 * @param validationMode the mode, if the container has a schema
 * @param namespaces the default namespaces by prefix
 * @param compact whether it starts on one shard, and spreads only as it grows
 * @param placementGroup the name that co-located containers have in common
 * @param colocated the other containers of that group that the user may see
 * @param labels the labels that its documents may have
 */
public record ContainerInfo(
        String name,
        Instant created,
        Optional<String> shardKeyPath,
        boolean preserveWhitespace,
        OptionalLong documents,
        OptionalLong bytes,
        Optional<Duration> history,
        Optional<Duration> expireAfter,
        Optional<String> xmlSchema,
        Optional<String> jsonSchema,
        Optional<String> schematron,
        Optional<String> schematronPhase,
        List<String> ignoredChecks,
        Optional<ValidationMode> validationMode,
        Map<String, String> namespaces,
        boolean compact,
        Optional<String> placementGroup,
        List<String> colocated,
        List<String> labels) {
    static ContainerInfo from(Json json) {
        return new ContainerInfo(
                json.text("name"),
                json.instant("createdMs"),
                json.optionalText("shardKeyPath"),
                json.bool("preserveWhitespace"),
                json.optionalInteger("documents"),
                json.optionalInteger("bytes"),
                period(json, "historyMs"),
                period(json, "expireAfterMs"),
                json.optionalText("xmlSchema"),
                json.optionalText("jsonSchema"),
                json.optionalText("schematron"),
                json.optionalText("schematronPhase"),
                json.has("ignoredChecks") ? json.texts("ignoredChecks") : List.of(),
                json.optionalText("validationMode")
                        .map(mode -> mode.equals("warn") ? ValidationMode.WARN : ValidationMode.STRICT),
                json.has("namespaces") ? json.object("namespaces").strings() : Map.of(),
                json.flag("compact"),
                json.optionalText("placementGroup"),
                json.has("colocated") ? json.texts("colocated") : List.of(),
                json.has("labels") ? json.texts("labels") : List.of());
    }

    private static Optional<Duration> period(Json json, String name) {
        return Optional.of(Duration.ofMillis(json.optionalInteger(name).orElse(0))).filter(period -> !period.isZero());
    }
}
