package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.ChangeEvent;
import io.phoenixmldb.client.ConditionFailedException;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.DocumentInfo;
import io.phoenixmldb.client.DocumentNotFoundException;
import io.phoenixmldb.client.DocumentVersion;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.ReadOptions;
import io.phoenixmldb.client.StoredDocument;
import io.phoenixmldb.client.TransferOptions;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Versions, reverts, purges, copies and moves of documents. */
final class HistoryTest extends ClusterFixture {
    private static final String NAME = "2026/ö +&;%2F.xml";

    @Test
    void aDeletedDocumentReturnsWithItsMetadata() {
        var options = PutOptions.defaults().metadata(Map.of("by", "Zoë\r\n"));
        long first = db.put(container, NAME, Content.of("<a/>"), options).version();
        db.replaceMetadata(container, NAME, Map.of("new", "1"));
        assertEquals(Map.of("new", "1"), db.metadata(container, NAME));
        db.delete(container, NAME);
        List<DocumentVersion> versions = db.versions(container, NAME).toList();
        assertEquals("[DELETE, PUT, PUT]", versions.stream().map(DocumentVersion::kind).toList().toString());
        assertEquals(first, versions.get(2).version());
        assertEquals(List.of(NAME), db.list(container, "", ReadOptions.at(first)).map(DocumentInfo::name).toList());
        assertCode("INVALID_ARGUMENT", () -> db.list(container, "", ReadOptions.defaults().shardKey("k")));
        assertCode("DOCUMENT_NOT_FOUND", () -> db.revert(container, NAME, versions.get(0).version()));

        long restored = db.revert(container, NAME, first);
        assertEquals(restored, db.info(container, NAME).version());
        assertEquals("<a/>", text(NAME));
        assertEquals(Map.of("by", "Zoë\r\n"), db.metadata(container, NAME));
        assertThrows(ConditionFailedException.class, () -> db.revert(container, NAME, first, first));
        assertThrows(ConditionFailedException.class, () -> db.revert(container, NAME, first, 0));
    }

    @Test
    void aBinaryVersionReturnsWithMetadataOfAnySize() {
        byte[] bytes = {-1, 0};
        db.put(container, NAME, Content.of(bytes).binary("image/png"));
        for (Map<String, String> metadata : List.of(Map.<String, String>of(), Map.of("note", "x".repeat(20_000)))) {
            db.replaceMetadata(container, NAME, metadata);
            long version = db.info(container, NAME).version();
            db.put(container, NAME, Content.of("<a/>"), PutOptions.defaults().metadata(Map.of("other", "1")));
            long restored = db.revert(container, NAME, version);
            StoredDocument document = db.get(container, NAME);
            assertEquals(restored, document.version());
            assertArrayEquals(bytes, document.bytes());
            assertEquals(Optional.of("image/png"), document.info().mediaType());
            assertEquals(metadata, db.metadata(container, NAME));
        }
    }

    @Test
    void aDocumentWithItsOwnMediaTypeReturnsAsJson() {
        var typed = Map.of("http:content-type", "application/ld+json");
        long first = db.put(container, "a", Content.of("{}"), PutOptions.defaults().metadata(typed)).version();
        db.delete(container, "a");
        db.revert(container, "a", first);
        assertEquals("{}", text("a"));
        assertEquals(Optional.empty(), db.get(container, "a").info().mediaType());
        assertEquals(typed, db.metadata(container, "a"));
    }

    @Test
    void versionsAreFetchedPageByPage() throws IOException {
        String page = "{\"versions\":[{\"type\":\"put\",\"version\":\"%s\",\"modifiedMs\":1,\"bytes\":4}],\"more\":%s}";
        try (var node = new RawNode(RawNode.ok(page.formatted(9, true)), RawNode.ok(page.formatted(7, false)));
                PhoenixmlClient client = node.client().build()) {
            assertEquals(List.of(9L, 7L), client.versions("c", "a").map(DocumentVersion::version).toList());
            assertTrue(node.requests.get(1).contains("before=9&"), node.requests.get(1));
        }
    }

    @Test
    void aPurgeErasesTheVersions() {
        db.put(container, NAME, "<a/>");
        assertCode("INVALID_ARGUMENT", () -> db.deleteAndPurge(container, NAME + "?"));
        assertTrue(db.deleteAndPurge(container, NAME));
        assertEquals(0, db.versions(container, NAME).filter(it -> it.kind() == ChangeEvent.Kind.PUT).count());
        assertThrows(DocumentNotFoundException.class, () -> db.deleteAndPurge(container, "typo"));
    }

    @Test
    void copiesAndMovesTakeNamesLiterally() {
        String other = container + "-other";
        db.createContainer(other);
        db.put(container, NAME, Content.of("<a/>"), PutOptions.defaults().metadata(Map.of("k", "v")));
        db.copy(container, NAME, "it's %41");
        assertThrows(ConditionFailedException.class, () -> db.move(container, NAME, "it's %41"));
        db.move(container, NAME, "it's %41", TransferOptions.defaults().overwrite());
        TransferOptions elsewhere = TransferOptions.defaults().toContainer(other);
        db.runInTransaction(txn -> txn.copy(container, "it's %41", NAME, elsewhere));
        assertEquals(List.of("it's %41"), db.list(container, "").map(DocumentInfo::name).toList());
        assertEquals(Map.of("k", "v"), db.metadata(other, NAME));
        assertThrows(DocumentNotFoundException.class, () -> db.copy(container, NAME, "b"));
        assertInvalid("container name", () -> db.copy(container + "/2026", "a", "b"));
    }
}
