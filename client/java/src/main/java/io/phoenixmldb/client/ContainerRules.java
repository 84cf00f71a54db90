package io.phoenixmldb.client;

import java.util.List;
import java.util.Locale;
import java.util.Map;

/**
 * The schemas and default namespaces of a new or an existing container. A schema is a stored document, named as
 * {@code container/name}. In a change, an empty string removes a value. Each method returns a changed copy.
 *
 * @param <T> the class of the copies
 */
public abstract sealed class ContainerRules<T> permits ContainerOptions, ContainerSettings {
    final Map<String, Object> members;

    ContainerRules(Map<String, Object> members) {
        this.members = members;
    }

    /** Validates writes against an XML Schema, a RELAX NG schema or a DTD. */
    public T xmlSchema(String document) {
        return with("xmlSchema", document);
    }

    /** Validates writes against a JSON Schema. */
    public T jsonSchema(String document) {
        return with("jsonSchema", document);
    }

    /** Validates writes against a Schematron schema. */
    public T schematron(String document) {
        return with("schematron", document);
    }

    /** Selects a Schematron phase other than the default one. */
    public T schematronPhase(String phase) {
        return with("schematronPhase", phase);
    }

    /** Replaces the checks to leave out: {@code missing-id}, {@code duplicate-id} or {@code embedded-rules}. */
    public T ignoredChecks(String... checks) {
        return with("ignoredChecks", List.of(checks));
    }

    /** Sets the mode of all schemas, which is strict at first. */
    public T validationMode(ValidationMode mode) {
        return with("validationMode", mode.name().toLowerCase(Locale.ROOT));
    }

    /** Sets URIs by prefix, for queries and indexes. The empty prefix is the default element namespace. */
    public T namespaces(Map<String, String> uris) {
        return with("namespaces", Map.copyOf(uris));
    }

    abstract T with(String name, Object value);
}
