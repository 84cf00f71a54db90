package io.phoenixmldb.client;

import java.util.Map;
import java.util.Objects;

/**
 * A document for {@link PhoenixmlClient#putAll}.
 *
 * @param name the name within the container
 * @param content what to store
 * @param metadata replaces the document's metadata, unless it is empty
 */
public record NewDocument(String name, Content content, Map<String, String> metadata) {
    /** Copies the metadata. */
    public NewDocument {
        Objects.requireNonNull(name, "name");
        Objects.requireNonNull(content, "content");
        metadata = Map.copyOf(metadata);
    }

    /** Describes a document without metadata. */
    public NewDocument(String name, Content content) {
        this(name, content, Map.of());
    }

    /** Describes a document by its XML or JSON text. */
    public NewDocument(String name, String text) {
        this(name, Content.of(text));
    }
}
