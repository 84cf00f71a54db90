package io.phoenixmldb.client;

import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * A document for {@link PhoenixmlClient#putAll}.
 *
 * @param name the name within the container
 * @param content what to store
 * @param metadata replaces the document's metadata, unless it is empty
 * @param label as for {@link PutOptions#label}; if it is empty, the document keeps its label
 */
public record NewDocument(String name, Content content, Map<String, String> metadata, Optional<String> label) {
    /** Copies the metadata. */
    public NewDocument {
        Objects.requireNonNull(name, "name");
        Objects.requireNonNull(content, "content");
        metadata = Map.copyOf(metadata);
        label.ifPresent(Labels::checked);
    }

    /** Describes a document that keeps its label. */
    public NewDocument(String name, Content content, Map<String, String> metadata) {
        this(name, content, metadata, Optional.empty());
    }

    /** Describes a document without metadata. */
    public NewDocument(String name, Content content) {
        this(name, content, Map.of());
    }

    /** Describes a document by its XML or JSON text. */
    public NewDocument(String name, String text) {
        this(name, Content.of(text));
    }

    /** Returns a copy with one of the container's labels, or with {@link Labels#NONE}. */
    public NewDocument withLabel(String label) {
        return new NewDocument(name, content, metadata, Optional.of(label));
    }
}
