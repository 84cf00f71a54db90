package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.text.Json;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.Stream;

/** Lists and restores the earlier versions of a document. */
final class History {
    private History() {}

    static Stream<DocumentVersion> versions(PhoenixmlClient client, String container, String name) {
        String path = Routes.history(container, name);
        return Page.stream(
                before -> client.sendJson(new Request("GET", path).parameter("before", before), History::page));
    }

    /** Returns zero for a document that does not exist, which as a condition only allows its creation. */
    static long currentVersion(PhoenixmlClient client, String container, String name) {
        try {
            return client.info(container, name, ReadOptions.strong()).version();
        } catch (DocumentNotFoundException e) {
            return 0;
        }
    }

    static long revert(PhoenixmlClient client, String container, String name, long version, long ifVersion) {
        PutOptions options = PutOptions.defaults().ifVersion(ifVersion);
        StoredDocument old = client.get(container, name, ReadOptions.at(version).withoutFallback());
        Map<String, String> metadata = new HashMap<>(client.metadata(container, name, ReadOptions.at(version)));
        // A revert must not publish a document. An existing one keeps its label, and a deleted one gets its last label.
        metadata.remove(Labels.METADATA_KEY);
        Optional<String> label = ifVersion == 0
                ? newest(client, container, name).map(DocumentVersion::label).orElse(old.info().label())
                : Optional.empty();
        Optional<String> mediaType = old.info().mediaType();
        if (PutOptions.canCarry(metadata)) {
            Content content = Content.of(old.bytes());
            content = mediaType.map(content::binary).orElse(content);
            options = label.map(options::label).orElse(options);
            return client.put(container, name, content, options.metadata(metadata)).version();
        }

        // A batch carries the metadata in its body.
        Map<String, Object> put = new HashMap<>(Map.of(
                "op", "put",
                "container", container,
                "name", name,
                "contentBase64", Base64.getEncoder().encodeToString(old.bytes()),
                "metadata", metadata,
                "ifVersion", Long.toString(ifVersion)));
        mediaType.ifPresent(type -> put.put("mediaType", type));
        label.ifPresent(text -> put.put("label", text));
        Request batch = client.write("POST", "/v1/batch").json(Map.of("operations", List.of(put)));
        return client.sendJson(batch, json -> json.integer("commitTimestamp"));
    }

    private static Optional<DocumentVersion> newest(PhoenixmlClient client, String container, String name) {
        Request request = new Request("GET", Routes.history(container, name)).parameter("limit", 1);
        return client.sendJson(request, json -> json.list("versions", DocumentVersion::from)).stream().findFirst();
    }

    private static Page<DocumentVersion> page(Json json) {
        List<DocumentVersion> versions = json.list("versions", DocumentVersion::from);
        Optional<DocumentVersion> last = versions.stream().reduce((newer, older) -> older);
        return new Page<>(versions, last.filter(any -> json.bool("more")).map(it -> Long.toString(it.version())));
    }
}
